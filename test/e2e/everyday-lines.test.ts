import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { isLacking } from '../fixtures/needs.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { secluded, TypedLine } from '../fixtures/same-line.ts';
import { someOf } from '../fixtures/soak.ts';

/**
 * Lines that people type every day do the same in a shell, through meshwork, and on a node that has
 * nothing of this machine.
 */
let mesh: TestMesh;
beforeAll(async () => {
  // A virtual environment tells the true version of its Python, so the node must not claim another
  // one.
  const asked = ['-c', 'import platform; print(platform.python_version(), end="")'];
  const tools = {
    ...MACHINE_TOOLS,
    python3: `${execFileSync('python3', asked, { env: { PATH: barePath } })}`,
  };
  mesh = await TestMesh.start(['here', 'there'], {
    facts: { here: { tools }, there: { labels: { at: 'there' }, tools } },
    launcherOf: secluded('there'),
  });
});
afterAll(async () => mesh.stop());

interface Case {
  readonly files: Readonly<Record<string, string>>;
  readonly prepare?: string;
  /** What a machine may lack, so that `prepare` fails: the case is left out then. */
  readonly mayLack?: string;
  /** `mw` runs its words as they are, or through meshwork. */
  readonly line: string;
  readonly stdout: string | RegExp;
}

const hello = (text: string): string =>
  `#include <stdio.h>\nint main(void) { puts("${text}"); return 3; }\n`;
/** Express in one file, so that nothing has to be installed for it. */
const EXPRESS = `'${process.cwd()}/node_modules/.bin/esbuild' '${process.cwd()}/node_modules/express' --bundle --platform=node --log-level=error --outfile=express.js`;

const CASES: Readonly<Record<string, Case>> = {
  'pytest of an activated environment': {
    files: {
      '.gitignore': '.venv/\n',
      'requirements.txt': '--no-index\n--find-links wheels\npytest\n',
      'test_it.py':
        'import sys\ndef test_good(): assert ".venv" in sys.prefix\ndef test_bad(): assert sys.prefix == 1\n',
    },
    prepare: `python3 -m venv .venv; export PIP_RETRIES=0 PIP_DISABLE_PIP_VERSION_CHECK=1
.venv/bin/pip download -q -d wheels pytest 2>&1; .venv/bin/pip install -q -r requirements.txt`,
    mayLack: 'an index of Python packages that pip reaches',
    // Debian has no `python` of its own.
    line: 'source .venv/bin/activate; mw python -c "import pytest" || exit; mw pytest -q --no-header > said; code=$?; sed "s/ in [0-9.]*s//" said; rm said; exit $code',
    stdout: /^E +AssertionError: assert '.*\/project\/\.venv' == 1$[^]*1 failed, 1 passed\n$/m,
  },
  'variables and tools of a shell that direnv has set up': {
    files: { 'bin/greet': '#!/bin/sh\necho "$GREETING, $1"\n', 'lib/name.py': 'NAME = "you"\n' },
    prepare: 'chmod +x bin/greet',
    line: `export GREETING='good  day' PYTHONPATH="$PWD/lib"; PATH="$PWD/bin:$PATH"
mw 'greet "$(python3 -Bc "import name; print(name.NAME)")"'; mw greet me`,
    stdout: 'good  day, you\ngood  day, me\n',
  },
  'links to absolute paths, and an environment of Python that git knows': {
    files: { a: 'text\n' },
    line: `ln -s "$PWD/a" here; mw cat here; mw 'ln -s "$PWD/a" there; python3 -m venv --without-pip env'
cat there; env/bin/python -c 'print(1)'; mw env/bin/python -c 'print(2)'`,
    stdout: 'text\ntext\n1\n2\n',
  },
  'a server at a Unix socket of the project': {
    files: {
      '.gitignore': 'run/\n',
      'talk.js': `const { createServer, connect } = require('net');
const path = require('path').join(__dirname, 'run', 'a-name-that-leaves-little-of-107-bytes.sock');
const server = createServer((client) => client.end('at ' + path));
server.listen(path, () => connect(path).on('close', () => server.close()).pipe(process.stdout));
`,
    },
    prepare: 'mkdir run',
    line: 'mw node talk.js',
    stdout: /^at \/.*\/project\/run\/.*\.sock$/,
  },
  "Express's sendFile": {
    files: {
      'page.html': '<p>hello</p>\n',
      'serve.js': `const app = require('./express.js')();
app.get('/', (request, response) => response.sendFile(__dirname + '/page.html'));
const server = app.listen(0, '127.0.0.1', async () => {
  const answer = await fetch('http://127.0.0.1:' + server.address().port);
  console.log(answer.status, await answer.text());
  server.close();
});
`,
    },
    prepare: EXPRESS,
    line: 'mw node serve.js',
    stdout: '200 <p>hello</p>\n\n',
  },
  'a program that is compiled here and runs there, and the reverse': {
    files: {
      '.gitignore': 'target/\n',
      Makefile: 'target/debug/app: app.c\n\tmkdir -p $(@D)\n\tcc -g -o $@ $<\n',
      'app.c': hello('one'),
      'next.c': hello('two'),
    },
    line: `make; mw ./target/debug/app; echo $?
until [ app.c -nt target/debug/app ]; do cp next.c app.c; done; mw make; ./target/debug/app; echo $?; make`,
    stdout: /one\n3\n.*\ncc .*\ntwo\n3\nmake: 'target\/debug\/app' is up to date.\n$/,
  },
};

describe.each(someOf(Object.entries(CASES), 2))(
  '%s',
  (name, { files, prepare, mayLack, line, stdout }) => {
    it('an everyday line is the same in a shell, through meshwork, and elsewhere', async ({
      skip,
    }) => {
      const typed = (() => {
        try {
          return new TypedLine(mesh, name.replaceAll(/\W+/g, '-').slice(0, 10), files, prepare);
        } catch (error) {
          if (mayLack === undefined) throw error;
          isLacking(mayLack, 'connect this machine to one');
          return skip(mayLack);
        }
      })();
      const alone = await typed.play(line, null);
      expect(alone.stdout).toMatch(stdout);
      expect(await typed.play(line, ['--local'])).toEqual(alone);
      const there = await typed.play(line, ['--on', 'there']);
      // A server that lives long enough has its port brought here, and meshwork says so. The nodes
      // share a network, so the note may add that the port's own number is taken.
      const stderr = there.stderr.replace(/^meshwork: localhost:\d+ leads to there[;,] .*\n/m, '');
      expect({ ...there, stderr }).toEqual(alone);
    });
  },
);

describe('a build and what looks at it', () => {
  const MAKE = {
    '.gitignore': 'out.bin\n',
    'in.txt': 'one\n',
    Makefile: `SHELL = bash
out.bin: in.txt
\ttr a-z A-Z < in.txt > out.bin
test-%:
\t@exec 3<>/dev/tcp/127.0.0.1/$(PORT); read -u 3; cat out.bin
`,
  };
  let project: TypedLine;
  beforeAll(() => {
    project = new TypedLine(mesh, 'build', MAKE);
  });

  /**
   * Runs that many tests, each of which goes on when all have begun: none waits for another one's
   * slot.
   */
  async function testAll(
    count: number,
    options: readonly string[],
  ): Promise<{ stdout: string; nodes: string[] }> {
    const waiting: Socket[] = [];
    const meeting = createServer((socket) => {
      if (waiting.push(socket) === count) for (const each of waiting) each.end('\n');
    });
    await new Promise<void>((settle) => meeting.listen(0, '127.0.0.1', settle));
    const { port } = meeting.address() as AddressInfo;
    const tests = Array.from({ length: count }, (_, number) => `test-${number}`);
    const words = ['--json', 'map', ...options, '--', `make -s PORT=${port} {}`, ':::', ...tests];
    const ran = await mesh.node('here').must(words, { cwd: project.root });
    meeting.close();
    const jobs = ran.trim().split('\n');
    const results = jobs.map((job) => JSON.parse(job) as { stdout: string; executed_on: string });
    return {
      stdout: results.map(({ stdout }) => stdout).join(''),
      nodes: results.map((job) => job.executed_on),
    };
  }

  async function buildThere(text: string): Promise<void> {
    writeFileSync(join(project.root, 'in.txt'), `${text}\n`);
    await mesh.node('here').must(['run', '--on', 'there', '--', 'make'], { cwd: project.root });
  }

  it('after each build on another node, three tests at once see it', async () => {
    for (const text of ['one', 'two']) {
      await buildThere(text);
      const { stdout } = await testAll(3, ['--on', 'there']);
      expect(stdout).toBe(`${text}\n`.toUpperCase().repeat(3));
    }
  });

  it('tests spread over the nodes after one build', async () => {
    await buildThere('two');
    // More than either node has slots for.
    const { stdout, nodes } = await testAll(6, []);
    expect(stdout).toBe('TWO\n'.repeat(6));
    expect(new Set(nodes)).toEqual(new Set(['here', 'there']));
  });

  it("cluster_bash builds on another node at the project's own path", async () => {
    const session = await McpSession.start(mesh.node('here').home, project.root);
    try {
      writeFileSync(join(project.root, 'in.txt'), 'three\n');
      for (const [command, stdout] of [
        ['cat "$PWD/in.txt"', 'three\n'],
        [`cd ${project.root} && make`, 'tr a-z A-Z < in.txt > out.bin\n'],
      ]) {
        const { document } = await session.call('cluster_bash', {
          command,
          requires: ['label:at=there'],
        });
        expect(document).toMatchObject({
          executed_on: 'there',
          return_code: 0,
          stdout,
          stderr: '',
          notices: [],
        });
      }
      expect(readFileSync(join(project.root, 'out.bin'), 'utf8')).toBe('THREE\n');
    } finally {
      await session.close();
    }
  });
});
