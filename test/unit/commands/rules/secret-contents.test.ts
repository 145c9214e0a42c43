import { expect, test } from 'vitest';
import { secretIn } from '../../../../src/commands/rules/secrets/secret-contents.ts';
import { originalsOf, secretInFile } from '../../../../src/commands/rules/secrets/secret-files.ts';
import { KIB } from '../../../../src/util/index.ts';
import { randomKey } from '../../../fixtures/random-key.ts';

const drawn = (text: string): string => text.replace('RANDOM', randomKey());

test.each([
  'API_TOKEN=RANDOM',
  'export DB_PASSWORD="RANDOM"',
  "SECRET_KEY = 'django-insecure-RANDOM'",
  '{"apiKey":"RANDOM"}',
  '  client-secret: RANDOM',
  "$config['password'] = 'RANDOM';",
  "'password' => 'RANDOM',",
  "define('AUTH_KEY', 'RANDOM');",
  '#define WIFI_PASSWORD   "RANDOM"',
  'const apiKey = `RANDOM`',
  'token := "RANDOM"',
  "CACHE_KEY = 'user:v2:RANDOM'",
  'db_password: my-dog-rex-99',
  'db_password: my:dog:rex:99',
  "SECRET_KEY = 'my:dog:rex:99'",
  'api_key: "k7-xq2-m9-zt41-b8"',
  '<password>RANDOM</password>',
  '<add key="ApiKey" value="RANDOM"/>',
  '"Authorization": "Bearer RANDOM"',
  '"args": ["--api-key", "RANDOM"]',
  'url = "https://example.org/?user=me&token=RANDOM"',
  'url = "https://example.org/?token=RANDOM&file=/a/b.zip"',
])('%s has a secret value under a name', (text) => {
  expect(secretIn(drawn(text))).toBe('named value');
});

test.each([
  'postgres://app:RANDOM@db/app',
  'redis://:a/RANDOM@example.org',
  'https://RANDOM@example.org',
])('%s has a password in a URL', (text) => {
  expect(secretIn(drawn(text))).toBe('url password');
});

test('a private key is found inside another format', () => {
  const header = ['-----BEGIN', 'OPENSSH', 'PRIVATE', 'KEY-----'].join(' ');
  expect(secretIn(JSON.stringify({ pem: `${header}\n${randomKey()}` }))).toBe('private key');
});

test.each([
  'password = "correct-horse-battery-staple"',
  'PASSWORD=changeme123',
  'token: ${{ secrets.A1_B2 }}',
  'api_key = os.getenv("A1_B2_C3")',
  'token_file_path = "/var/run/secrets/token"',
  'secret_expires = 2027-01-01',
  '"key": "RANDOM"',
  'commit = "RANDOM"',
  "const CACHE_KEY = 'user:v2:id'",
  'const CACHE_KEY = `app.v10.user.${id}`',
  'postgres://postgres:postgres@db/app',
  'ssh://ec2-user1@example.org',
  'https://example.org:8443/RANDOM/@scope/name',
])('%s has no secret', (text) => {
  expect(secretIn(drawn(text))).toBeNull();
});

test.each([
  { of: 'tsc', text: '{"root":["./src/password.ts","./src/ui/card.tsx"]}' },
  { of: 'Cargo', text: 'dependencies = [\n "jsonwebtoken",\n "k8s-openapi",\n]' },
  { of: 'PHPUnit', text: '{"times":{"PasswordTest::test_it_can_be_set":0.01}}' },
  { of: 'a cache of hashes', text: String.raw`{"app\/Password.php":"RANDOM"}` },
  { of: 'a compiler', text: 'secret.o: src/lib/secret.c' },
  { of: 'a server', text: 'ssl_key: /etc/ssl/app/key.pem' },
])('the names of files, packages and tests in a file of $of are no secret', ({ text }) => {
  expect(secretIn(drawn(text))).toBeNull();
});

// A pattern that backtracks without a bound would take minutes.
test.each(['a', 'a=', 'a_key=word', '://', ':', ' ', '=$a', 'A', '-', '"', '-----BEGIN '])(
  'a long text of %j is searched in time',
  (piece) => {
    const text = `x://token${piece.repeat((128 * KIB) / piece.length)}`;
    expect(() => secretInFile('.npmrc', text)).not.toThrow();
  },
);

test.each([
  { copy: 'web/.env~', original: 'web/.env' },
  { copy: '#.env#', original: '.env' },
  { copy: '.#.env', original: '.env' },
  { copy: '.env.~2~', original: '.env' },
  { copy: '.env.swp', original: '.env' },
  { copy: '.credentials.json.swo', original: 'credentials.json' },
  { copy: '.id_rsa.un~', original: 'id_rsa' },
])("$copy is an editor's copy of $original", ({ copy, original }) => {
  expect(originalsOf(copy)).toContain(original);
});

test.each(['.env.local', 'movie.swf', '#notes', 'C#'])("%s is no editor's copy", (path) => {
  expect(originalsOf(path)).toEqual([]);
});
