import { expect, it } from 'vitest';
import { withSecretsHint } from '../../../../src/sync/origin/installs/secrets-hint.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/**
 * The message about a failed install, whose requirements.txt uses FEED_PASSWORD and SENT_TOKEN.
 * @param own the submitter's variables that were not sent
 * @param withheld the secret files that were not sent
 */
async function hint(
  output: string,
  own: Readonly<Record<string, string>>,
  withheld: string[] = [],
): Promise<string> {
  const root = folder();
  writeTree(root, {
    'requirements.txt': '--index-url https://me:${FEED_PASSWORD}@example.org/${SENT_TOKEN}',
  });
  const steps = [{ folder: '', run: 'install', tool: '', inputs: ['requirements.txt'], makes: [] }];
  const job = { project: { root, key: '', kind: 'plain' }, survey: { withheld } } as const;
  const sent = { SENT_TOKEN: 'abc' };
  return withSecretsHint(`failed\n${output}`, steps, job, { own: { ...own, ...sent }, sent });
}

it.each([
  { name: 'FEED_PASSWORD', reader: 'a file of the install' },
  { name: 'UV_INDEX_PRIVATE_PASSWORD', reader: 'uv' },
  { name: 'npm_config_registry', reader: 'npm' },
])(
  'the advice on a failed install names $name, which $reader uses, and no other secret',
  async ({ name }) => {
    expect(await hint('no such package', { [name]: 'abc', AWS_SECRET: 'abc' })).toMatch(
      `failed; ${name} was not sent: `,
    );
  },
);

it('an install whose failure points to no secret gets no advice', async () => {
  expect(await hint('disk full', { AWS_SECRET: 'abc' })).toBe('failed\ndisk full');
});

it('the advice on an install names the settings in the home folder if a registry has refused', async () => {
  expect(await hint('403', { AWS_SECRET: 'abc' })).toMatch(
    /^failed; settings .*~\/\.npmrc.*\n403$/,
  );
});

it('the advice on an install names a secret that its output names', async () => {
  expect(await hint('no AWS_SECRET', { AWS_SECRET: 'abc' })).toMatch(
    /^failed; AWS_SECRET was not sent: /,
  );
});

it("the advice on an install never names an agent's key", async () => {
  expect(await hint('no OPENAI_API_KEY', { OPENAI_API_KEY: 'abc' })).toBe(
    'failed\nno OPENAI_API_KEY',
  );
});

it('the advice on an install names a file with passwords that stayed here', async () => {
  expect(await hint('404', {}, ['.env', 'web/.npmrc'])).toMatch(
    /^failed; web\/\.npmrc was not sent: .* project\n404$/,
  );
});
