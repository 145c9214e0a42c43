import { afterEach, expect, it, vi } from 'vitest';
import { fileFault } from '../../../src/platform/files/file-fault.ts';

afterEach(() => vi.unstubAllEnvs());

const TOOLS =
  'keeps this command from meshwork. Use its MCP tools, such as cluster_bash and job_list.';

it.each([
  [
    'SANDBOX_RUNTIME',
    `Claude Code's sandbox ${TOOLS} For commands to share slots, the user can name them in settings.json, which takes them out of the sandbox: "sandbox": {"excludedCommands": ["make test *"]}. That includes whatever the Makefile runs. "meshwork *" would let any command out, through meshwork run (EPERM)`,
  ],
  [
    'CODEX_SANDBOX_NETWORK_DISABLED',
    `Codex's sandbox ${TOOLS} For commands to share slots, the user can turn the sandbox off in config.toml: sandbox_mode = "danger-full-access" (EPERM)`,
  ],
  [
    'NO_SIGN_OF_A_SANDBOX',
    `a sandbox ${TOOLS} Commands share slots only outside of the sandbox: see sandbox.excludedCommands of Claude Code, sandbox_mode of Codex (EPERM)`,
  ],
])('a connection that is not permitted names the sandbox, with %s', (name, message) => {
  for (const sign of ['SANDBOX_RUNTIME', 'CODEX_SANDBOX', 'CODEX_SANDBOX_NETWORK_DISABLED'])
    vi.stubEnv(sign, '');
  vi.stubEnv(name, '1');
  const refused = Object.assign(new Error('connect EPERM'), { code: 'EPERM', syscall: 'connect' });
  expect(fileFault(refused, '/home/control.sock')?.message).toBe(message);
});
