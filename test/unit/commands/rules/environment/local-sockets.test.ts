import { expect, test } from 'vitest';
import {
  socketsInFile,
  socketsInWords,
  socketsNamedBy,
} from '../../../../../src/commands/rules/environment/local-sockets.ts';

type Variables = Record<string, string>;

test.each<Variables>([
  { DATABASE_URL: 'postgresql:///app' },
  { DATABASE_URL: 'postgres://user@/app' },
  { DATABASE_URL: 'postgresql+psycopg2://user:pw@:5433/app' },
  { DATABASE_URL: 'postgres://?dbname=app' },
  { DATABASE_URL: 'postgres://db/app?host=/var/run/postgresql' },
  { DATABASE_URL: 'postgresql://%2Fvar%2Frun%2Fpostgresql/app' },
  { DSN: 'dbname=app user=ada' },
  { DSN: 'host=/tmp dbname=app' },
  { PGHOST: '/tmp' },
  { PGDATABASE: 'app' },
  { DATABASE_URL: 'mysql:///app' },
  { DATABASE_URL: 'mysql://root@localhost/app?unix_socket=/tmp/mysql.sock' },
  { DSN: 'root@unix(/tmp/mysql.sock)/app' },
  { MYSQL_UNIX_PORT: '/tmp/mysql.sock' },
  { DB_SOCKET: '/tmp/mysql.sock' },
  { REDIS_URL: 'redis+unix:///run/redis.sock' },
  { CACHE: 'unix:///run/redis.sock?db=1' },
  { MONGO: 'mongodb://%2Ftmp%2Fmongodb-27017.sock' },
])('%j names a socket of this machine', (variables) => {
  expect(socketsNamedBy(variables)).toEqual([{ by: Object.keys(variables)[0] }]);
});

test.each<Variables>([
  { DATABASE_URL: 'sqlite:///app.db' },
  { DATABASE_URL: 'sqlite+aiosqlite:////tmp/app.db' },
  { DATABASE_URL: 'file:///tmp/app.db' },
  { DATABASE_URL: 'postgres://db.example.org/app' },
  { DATABASE_URL: 'postgres://localhost/app' },
  { DATABASE_URL: 'postgresql:///app?host=db.example.org' },
  { DATABASE_URL: 'postgresql:///app', PGHOST: 'db.example.org' },
  { PGDATABASE: 'app', PGHOST: 'db.example.org' },
  { DSN: 'host=db.example.org dbname=app' },
  { DOCKER_HOST: 'unix:///run/user/1000/engine.sock' },
  { SSH_AUTH_SOCK: '/tmp/agent', SWAYSOCK: '/run/sway', PULSE_SERVER: 'unix:/mnt/wslg/Pulse' },
])('%j names no socket of this machine', (variables) => {
  expect(socketsNamedBy(variables)).toEqual([]);
});

test("an address in a program's words names a socket", () => {
  expect(socketsInWords('pytest', ['--db=postgresql:///app'], {})).toEqual([{ by: 'pytest' }]);
});

test.each([
  { text: 'DATABASE_URL=postgresql:///app', isNamed: true },
  { text: '{ "url": "postgres://ada@/app" }', isNamed: true },
  { text: 'test:\n  host: /var/run/postgresql', isNamed: true },
  { text: 'test:\n  socket: /tmp/mysql.sock', isNamed: true },
  { text: 'PGDATABASE=app', isNamed: true },
  { text: 'PGHOST=db\nPGDATABASE=app', isNamed: false },
  { text: '# DATABASE_URL=postgresql:///app', isNamed: false },
  { text: 'if url.startswith("postgres://"):', isNamed: false },
  { text: 'url: postgres://${USER}@${HOST}/app', isNamed: false },
  { text: 'endpoint: unix:///var/run/docker.sock', isNamed: false },
])('whether a file with $text names a socket is $isNamed', ({ text, isNamed }) => {
  expect(socketsInFile('a', text)).toEqual(isNamed ? [{ by: 'a' }] : []);
});

test('`unix://` in a file counts only while its path exists', () => {
  expect(socketsInFile('a', 'at: unix:///csi/a.sock')).toEqual([
    { by: 'a', onlyIfThere: '/csi/a.sock' },
  ]);
});
