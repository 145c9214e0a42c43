import { createHash, randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import {
  hasUrlWithPassword,
  holdsSecret,
  isOpenLocalUrl,
} from '../../../../../src/commands/rules/environment/secret-values.ts';
import {
  describesMachine,
  isNamedLikeSecret,
} from '../../../../../src/commands/rules/environment/variable-tables.ts';

const drawn = (value: string): string => value.replace('DRAWN', randomBytes(6).toString('hex'));

test.each([
  'postgres://app:DRAWN@db/app',
  'redis://:DRAWN@cache:6379',
  'smtp://me@example.org:DRAWN@mail.example.org',
  'amqp://app:a@DRAWN#@[fd00::7]:5672',
  'https://me:DRAWN@localhost.example.org',
  'https://example.org/simple https://me:DRAWN@example.org/simple',
  'http://localhost:3000,https://me:DRAWN@example.org,direct',
  'jdbc:postgresql://db/app?user=app&password=DRAWN',
])('%s has a password for another host', (value) => {
  expect(hasUrlWithPassword(drawn(value))).toBe(true);
});

test.each([
  'postgres://postgres:postgres@db/app',
  'jdbc:postgresql://db/app?user=app&password=app',
  'postgres://app:DRAWN@localhost:5432/app',
  'postgres://app:DRAWN@127.0.0.1/app',
  'postgres://app:DRAWN@[::1]:5432/app',
  'postgres://app@db:5432/app?sslmode=require',
  'https://example.org:4873/@shop/cart',
  'git+ssh://git@example.org:shop/cart@v1',
])('%s has no password for another host', (value) => {
  expect(hasUrlWithPassword(drawn(value))).toBe(false);
});

test.each([
  'http://localhost:3000',
  'postgres://app@127.0.0.1/app',
  'jdbc:postgresql://[::1]:5432/app',
  'http://localhost:3000, http://shop.localhost:5173',
])('%s is a URL of localhost without a password', (value) => {
  expect(isOpenLocalUrl(value)).toBe(true);
});

test.each([
  'postgres://app:app@localhost/app',
  'http://localhost:8888/?token=DRAWN',
  'http://localhost.example.org',
  'http://localhost:3000,https://example.org',
  'http://localhost:3000 DRAWN',
  'DRAWN',
])('%s is more than a URL of localhost without a password', (value) => {
  expect(isOpenLocalUrl(drawn(value))).toBe(false);
});

const bytes = createHash('sha512').update('made up').digest();
const hex = (length: number): string => bytes.toString('hex').slice(0, length);
const mixed = (length: number): string =>
  bytes.toString('base64').replaceAll(/\W/g, '').slice(0, length);
const UUID = [8, 4, 4, 4, 12].map(hex).join('-');
/** A password that a person chose. */
const CHOSEN = ['blue', 'horse'].join('');

test.each([
  ['a connection string', 'DB', `Server=db;User Id=ada;Password=${CHOSEN}`],
  ['the settings of libpq', 'DB', `host=db user=ada password='${CHOSEN}'`],
  ["a login in Go's form", 'DB', `ada:${CHOSEN}@tcp(db:3306)/app`],
  ['such a login of a user with a domain', 'DB', `ada@shop:${CHOSEN}@tcp(db)/app`],
  ['such a login without a protocol', 'DB', `ada:${CHOSEN}@(db:3306)/app`],
  ['a login without a scheme', 'PROXY', `ada:${CHOSEN}@10.0.0.7:3128`],
  ['a login in a URL', 'DB', `postgres://ada:${CHOSEN}@db/app`],
  ['a token as the user of a URL', 'REMOTE', `https://${hex(32)}@example.org/cart.git`],
  ['a header as a setting', 'HEADERS', `Authorization=Bearer ${CHOSEN}`],
  ['a header', 'HEADERS', `X-Api-Key: ${CHOSEN}`],
  ['a password in JSON', 'CONFIG', `{"db": {"password": "${CHOSEN}"}}`],
  ['a key in JSON', 'CONFIG', `{"url":"http://localhost:3000","clientSecret":"${CHOSEN}"}`],
  ['a login of docker', 'CONFIG', `{"auths":{"example.org":{"auth":"${CHOSEN}"}}}`],
  ['a property of Java', 'JAVA_OPTS', `-Xmx2g -Ddb.password=${CHOSEN}`],
  ['the value of a flag', 'ARGS', `--verbose --token ${CHOSEN}`],
  ['a key beside a login at localhost', 'CONFIG', `host=localhost api_key=${CHOSEN}`],
  ['a webhook with a key', 'NOTIFY', `https://example.org/services/T01/B02/${mixed(24)}`],
  ['a webhook with a short id', 'NOTIFY', 'https://hooks.example.org/catch/1234567/b3x9k/'],
  ['a webhook with a UUID', 'WEBHOOK_URL', `https://example.org/in/${UUID}`],
  ['a random run', 'LICENCE', mixed(24)],
  ['a key in hex', 'SIGNING', hex(64)],
  ['a key in base64', 'VAULT_SESSION', bytes.toString('base64')],
  ['a private key', 'DEPLOY', ['-----BEGIN', 'PRIVATE KEY-----'].join(' ')],
  ['a known token under the name of an id', 'APP_ID', ['ghp', 'x'.repeat(12)].join('_')],
  ['a known token for a bundle', 'VITE_REPO', ['ghp', 'x'.repeat(12)].join('_')],
  ['a password for a bundle', 'VITE_DB', `postgres://ada:${CHOSEN}@db/app`],
])('%s is a secret', (_what, name, value) => {
  expect(holdsSecret(name, value)).toBe(true);
});

test.each([
  ['a connection string for localhost', 'DB', `Server=localhost,1433;Password=${mixed(24)}`],
  ['a connection string whose password is the user', 'DB', 'host=db user=app password=app'],
  ["a login at localhost in Go's form", 'DB', `ada:${mixed(24)}@tcp(127.0.0.1:3306)/app`],
  ["a well-known login in Go's form", 'DB', 'root:root@tcp(db)/app'],
  ['a URL of localhost', 'DB', `postgres://ada:${mixed(24)}@localhost/app?token=${mixed(24)}`],
  ['a well-known login among parameters', 'DB', 'jdbc:mysql://db/app?user=app&password=app'],
  ['a row of flags for Java', 'JAVA_OPTS', '-XX:+UseG1GC -XX:+UseCGroupMemoryLimitForHeap'],
  ['a flag about secrets', 'ARGS', '--password-store=basic --max-tokens=4096 --use-token=false'],
  ['a flag that refers to a secret', 'ARGS', '--token=$TOKEN --password=/run/secrets/db'],
  ['a colour for files', 'LS_COLORS', 'di=01;34:*passwd=38;5;116:*.tar=01;31'],
  ['a level of logging', 'RUST_LOG', 'info,shop::token=warn,cookie=error'],
  ['a filter of tests', 'ONLY', 'TestGetUserByIdIsNotOk'],
  ['the hash of a commit', 'BASE', hex(40)],
  ['the URL of a commit', 'SOURCE', `https://example.org/cart/archive/${hex(40)}.tar.gz`],
  ['an image with its digest', 'IMAGE', `node:26@sha256:${hex(64)}`],
  ['a version of a package', 'TOOL', 'npm:cart@1.2.3'],
  ['a remote of git', 'REMOTE', 'git@example.org:shop/cart.git'],
  ['an address of mail', 'CONTACT', 'mailto:ada@example.org'],
  ['a random host', 'STORE', `${hex(32)}.storage.example.org`],
  ['a route for webhooks', 'WEBHOOK_URL', 'https://example.org/api/v1/webhooks'],
  ['a UUID', 'PANE', `w0t1p0:${UUID}`],
  ['the id of a session', 'SHELL_SESSION_ID', mixed(24)],
  ['the id of a trace', 'BAGGAGE', `environment=dev,trace_id=${hex(32)}`],
  ['the state of a tool', '_ModuleTable001_', mixed(64)],
  ['a list of paths with hashes', 'CFLAGS', `-isystem /nix/store/${hex(32)}-z -L/gnu/${hex(32)}`],
  ['a path with a space', 'NODE_OPTIONS', `--require "/Library/App Support/${hex(32)}/boot.js"`],
  ['the URL of a file', 'DB', `sqlite:///tmp/${hex(32)}/app.db`],
  ['a script of package.json', 'npm_lifecycle_script', 'JWT_SECRET=test vitest'],
  ['a key for a bundle', 'VITE_CONFIG', `{"apiKey":"${mixed(39)}"}`],
  ['a URL with a key for a bundle', 'NEXT_PUBLIC_MAP', `https://example.org/?key=${mixed(24)}`],
])('%s is plain', (_what, name, value) => {
  expect(holdsSecret(name, value)).toBe(false);
});

test.each(['SSHPASS', 'PGPASSWORD', 'MYSQL_PWD', 'REDISCLI_AUTH', 'DBPASS', 'KEYSTOREPASS'])(
  '%s is named like a secret',
  (name) => {
    expect(isNamedLikeSecret(name)).toBe(true);
  },
);

test.each(['COMPASS', 'BYPASS', 'SUDO_ASKPASS'])('%s is not named like a secret', (name) => {
  expect(isNamedLikeSecret(name)).toBe(false);
});

test.each(['TERM_FEATURES', 'WAVETERM_JWT', 'DESKTOP_STARTUP_ID', '__MISE_DIFF'])(
  '%s looks random, but only describes this machine',
  (name) => {
    expect(describesMachine(name)).toBe(true);
  },
);

const HOSTILE_CHARS = 100_000;

// A search in quadratic time would exceed the time limit of a test.
test.each(['a', '.', ' ', '/', 'a.', 'a-', 'a:', '=a:b', '://', '--pass', 'id=', 'host=1:'])(
  'a long repetition of "%s" is searched in time',
  (unit) => {
    const value = `https://hook/${unit.repeat(HOSTILE_CHARS / unit.length)}`;
    expect(holdsSecret('VALUE', value)).toBeTypeOf('boolean');
  },
);
