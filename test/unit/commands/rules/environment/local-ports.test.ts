import { expect, test } from 'vitest';
import {
  localPortsInFile,
  localPortsInWords,
  localPortsNamedBy,
  namesRemoteDatabase,
} from '../../../../../src/commands/rules/environment/local-ports.ts';
import {
  filterEnv,
  type Submitter,
  variablesThere,
} from '../../../../../src/commands/rules/environment/sent-variables.ts';
import { thorough } from '../../../../fixtures/soak.ts';

test.each<[Record<string, string>, number[]]>([
  [{ DATABASE_URL: 'postgres://me:pw@localhost:5433/x' }, [5433]],
  [{ DATABASE_URL: 'postgresql+psycopg2://127.0.0.1/x' }, [5432]],
  [{ JDBC: 'jdbc:mysql://localhost/x' }, [3306]],
  [{ REDIS_URL: 'redis://[::1]' }, [6379]],
  [{ BROKERS: 'localhost:9092,other:9093,127.0.0.1:9094' }, [9092, 9094]],
  [{ PGHOST: 'localhost', PGPORT: '5444' }, [5444]],
  [{ PGHOST: '127.0.0.1' }, [5432]],
  [{ DB_HOST: 'localhost', DB_PORT: '99' }, [99]],
  [{ DB_HOST: 'localhost' }, []],
  [
    {
      DATABASE_URL: 'postgres://db.example.org:5432/x',
      NAME: 'localhost',
      API: 'http://my-localhost:80',
    },
    [],
  ],
  [
    {
      HTTP_PROXY: 'http://localhost:3128',
      SSH_CONNECTION: '127.0.0.1:5 x',
      ANTHROPIC_BASE_URL: 'http://localhost:8',
    },
    [],
  ],
])('%j names the ports %j of this machine', (variables, ports) => {
  expect(localPortsNamedBy(variables).map(({ port }) => port)).toEqual(ports);
});

const portsOfClient = (words: string[]) => localPortsInWords('a', words, false);
const portsOfServer = (words: string[]) => localPortsInWords('a', words, true);

test.each<[string, number[]]>([
  ['--url=http://app.localhost:8100/a', [8100]],
  ['-h 127.0.0.1 -p 5433', [5433]],
  ['--host localhost --port=81', [81]],
  ['localhost 82', [82]],
  ['--bind 127.0.0.1:83 --host 0.0.0.0 --port 84 redis://localhost', [6379]],
])('the words %s name the ports %j', (words, ports) => {
  expect(portsOfClient(words.split(' ')).map(({ port }) => port)).toEqual(ports);
});

test.each(['--listen tcp://localhost:3000', '--listen=tcp://localhost:3000'])(
  'the URL in `%s` of a server names no port that it connects to',
  (option) => {
    const words = [...option.split(' '), '--proxy', 'http://localhost:81'];
    expect(portsOfServer(words).map(({ port }) => port)).toEqual([81]);
  },
);

test("a server's bare address names no port that it connects to", () => {
  const words = ['localhost:80', '--proxy', 'http://localhost:81'];
  expect(portsOfServer(words)).toEqual([{ by: 'a', port: 81, isUsual: true }]);
});

test.each<[string, number[]]>([
  ['export DB_HOST="localhost"\nA=1\nDB_PORT=81\nPORT=82', [81]],
  ['a:\n  host: localhost\n  port: 81\nb:\n  host: far\n  port: 82', [81]],
  ['{"db": {"host": "127.0.0.1", "port": 81}}', [81]],
  ['# API=http://localhost:81\nno_proxy=localhost:82\nHTTP_PROXY=http://localhost:83', []],
])('a file with %j names the ports %j', (text, ports) => {
  expect(localPortsInFile('a', text).map(({ port }) => port)).toEqual(ports);
});

const submitter = (
  variables: Submitter['variables'],
  more: Partial<Submitter> = {},
): Submitter => ({
  variables,
  login: {},
  loginThere: [],
  named: {},
  decisions: {},
  isOtherPlatform: false,
  roots: [],
  topNames: new Set(),
  ...more,
});

const LOGIN = { NO_PROXY: '127.0.0.1:3000' };

test("a proxy takes along the exceptions of the user's login", () => {
  const variables = { ...LOGIN, https_proxy: 'http://proxy.example.org' };
  expect(filterEnv(submitter(variables, { login: LOGIN })).everywhere).toEqual(variables);
});

test("without a proxy, the exceptions of the user's login are not sent", () => {
  expect(filterEnv(submitter(LOGIN, { login: LOGIN })).everywhere).toEqual({});
});

test('of two proxies, only the one that is not on this machine is sent', () => {
  const variables = {
    HTTP_PROXY: 'http://localhost:3128',
    https_proxy: 'http://proxy.example.org:3128',
  };
  const passed = filterEnv(submitter(variables));
  expect(passed.everywhere).toEqual({ https_proxy: 'http://proxy.example.org:3128' });
});

test.runIf(thorough)('the search of very long values for ports and paths comes to an end', () => {
  const patterns = [
    'x',
    '/',
    ':',
    '/a:',
    'a://',
    'a+',
    'x@',
    ' -I',
    'file://',
    '127.0.0.1:',
    '[::1',
    '=/usr',
    '-',
  ];
  const variables = Object.fromEntries(
    patterns.map((part, at) => [`V${at}_PATH`, part.repeat(Math.floor(65_000 / part.length))]),
  );
  const others = Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [name.replace('_PATH', ''), value]),
  );
  const ground = { roots: ['/usr/x'], topNames: new Set(['usr', 'a']) };
  const all = { ...variables, ...others };
  // What takes the square of their length needs minutes, which is more than the test's time limit.
  expect(() => localPortsNamedBy(all)).not.toThrow();
  expect(() => variablesThere(filterEnv(submitter(all, ground)), '/tree')).not.toThrow();
});

test.each([
  { name: 'DATABASE_URL', value: 'postgres://ada:pw@db.example.org/app', isRemote: true },
  { name: 'DATABASE_URL', value: 'jdbc:sqlserver://db:1433', isRemote: true },
  { name: 'CACHE', value: 'redis://10.0.0.7', isRemote: true },
  { name: 'PGHOST', value: 'db', isRemote: true },
  { name: 'REDIS_ADDR', value: 'cache:6379', isRemote: true },
  { name: 'DB_DSN', value: 'dbname=app host=db', isRemote: true },
  { name: 'DATABASE_URL', value: 'postgres://ada:pw@localhost:5432/app', isRemote: false },
  { name: 'DATABASE_URL', value: 'postgres://ada@[::1]/app', isRemote: false },
  { name: 'DATABASE_URL', value: 'postgres://ada@/app', isRemote: false },
  { name: 'DATABASE_URL', value: 'sqlite://dev.db', isRemote: false },
  { name: 'PGHOST', value: '/run/postgresql', isRemote: false },
  { name: 'DB_HOST', value: '127.0.0.1', isRemote: false },
  { name: 'DB_NAME', value: 'app', isRemote: false },
  { name: 'API_URL', value: 'https://api.example.org', isRemote: false },
])('$name=$value names a database on another host: $isRemote', ({ name, value, isRemote }) => {
  expect(namesRemoteDatabase(name, value)).toBe(isRemote);
});
