// Counts the calls and tokens that five typical tasks cost the model of Claude Code, and prints a
// Markdown table. The model is a script that does what the field `next` of each result says.
//
//     node scripts/agent-costs.mjs                   the MCP server of this checkout
//     node scripts/agent-costs.mjs OTHER/dist/cli.js that of another release
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { StdioClientTransport } from '@modelcontextprotocol/sdk/client/stdio.js';
import { CLI_PATH, leaveCleanly, LoopbackMesh } from './loopback-mesh.mjs';

/** The usual estimate for English and code. No tokenizer of Claude is public. */
const CHARS_PER_TOKEN = 4;
const CALLS_MAX = 30;

const CAUSE = 'main.c:7: error: expected';
const compiling = (from, to) => `seq -f 'compiling src/module_%g.c' ${from} ${to}`;
const failing = `sleep 1; echo '${CAUSE}' >&2; exit 2`;

/** Each is one call, and is done when the model has read `answer` and the job has ended. */
const TASKS = {
  'a passing `echo`': { tool: 'cluster_bash', args: { command: 'echo hello' }, answer: 'hello' },
  'ten `echo`s at once': {
    tool: 'parallel_execute',
    args: { commands: Array.from({ length: 10 }, (_, at) => `echo ${at}`) },
    answer: '9',
  },
  'a build prints, outlasts the wait, and fails on stderr': {
    tool: 'cluster_bash',
    args: { command: `${compiling(1, 5)}; sleep 3; ${failing}`, wait_s: 2 },
    answer: CAUSE,
  },
  'a build in the background fails at the end of 300 KB': {
    tool: 'cluster_bash',
    args: { command: `${compiling(1, 10_500)}; ${failing}`, background: true },
    answer: CAUSE,
  },
  'it fails in the middle of 300 KB': {
    tool: 'cluster_bash',
    args: {
      command: `${compiling(1, 5000)}; echo '${CAUSE}'; ${compiling(5001, 10_500)}; exit 2`,
      background: true,
    },
    answer: CAUSE,
  },
};

/** The arguments of `job_output` that an advice names. */
function adviceIn(next) {
  const plain = next.replace(/\(.*?\)/, '');
  const named = plain.matchAll(/\b(job_id|stream|offset|until|tail|wait_s) ("\w+"|\d+)/g);
  const args = Object.fromEntries([...named].map(([, name, value]) => [name, JSON.parse(value)]));
  return plain.includes('grep') ? { ...args, grep: 'error' } : args;
}

async function costOf(client, { tool, args, answer }) {
  let call = { name: tool, arguments: args };
  let chars = 0;
  let isAnswered = false;
  for (let calls = 1; calls <= CALLS_MAX; calls++) {
    const { structuredContent: shown } = await client.callTool(call);
    chars += JSON.stringify(shown).length;
    // A result repeats the command, which holds the answer, too.
    isAnswered ||= JSON.stringify({ ...shown, command: '' }).includes(answer);

    const goesOn = shown.state !== undefined && shown.state !== 'finished';
    if (shown.next === undefined || (isAnswered && !goesOn)) {
      const tokens = Math.round(chars / CHARS_PER_TOKEN).toLocaleString('en');
      return [calls, tokens, isAnswered ? 'yes' : '**no**'];
    }
    call = { name: 'job_output', arguments: adviceIn(shown.next) };
  }
  throw new Error(`the advice came to no end in ${CALLS_MAX} calls`);
}

const mesh = new LoopbackMesh('mw-costs-');
const client = new Client({ name: 'claude-code', version: '1' });
const cleanUp = () => client.close().then(() => mesh.remove());
leaveCleanly(cleanUp);
try {
  await mesh.start('desk', {});
  const project = join(mesh.folder, 'project');
  mkdirSync(project);
  await client.connect(
    new StdioClientTransport({
      command: process.execPath,
      args: [resolve(process.argv[2] ?? CLI_PATH), 'mcp'],
      cwd: project,
      env: mesh.environmentOf('desk'),
    }),
  );

  console.log('| task | calls | tokens | answered |\n| --- | --- | --- | --- |');
  for (const [name, task] of Object.entries(TASKS))
    console.log(`| ${[name, ...(await costOf(client, task))].join(' | ')} |`);
} finally {
  for (const problem of await cleanUp()) console.error(problem);
}
