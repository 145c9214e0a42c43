import { expect, test } from 'vitest';
import { makeJobId } from '../../../../src/util/ids.ts';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { isSlotless } from '../../../../src/commands/rules/lasting-jobs.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import { NO_REQUIREMENTS } from '../../jobs/rules/scheduling/nodes.ts';

function needsNoSlot(line: string, more: Partial<JobSpec> = {}): boolean {
  const command = { kind: 'line', line } as const;
  const classified = classify(command, { lists: defaultClassLists, scripts: () => null });
  return isSlotless({ command, terminal: null, requires: NO_REQUIREMENTS, ...more }, classified);
}

test.each([
  'ls',
  'git status',
  'cd src && grep -r for . 2>&1 | wc -l',
  'echo sleep',
  'python3 -m http.server 8000',
  'npm run dev',
  'make && vite 2>&1 | tee log',
  'tail -f log',
  'docker compose up',
  'docker-compose up --build web',
  'docker --context x compose -f a.yml --profile=dev up --watch',
  'podman-compose -p app up',
  'docker compose watch',
  'docker compose up -d && docker compose logs -f web',
  'docker logs -tf web',
  'podman container logs web --follow',
])('%s needs no slot', (line) => expect(needsNoSlot(line)).toBe(true));

test.each([
  'make',
  './script',
  'git push',
  'bash',
  'sleep 30',
  'touch started; timeout 9 sleep 30',
  'read line',
  'yes',
  'while true; do :; done',
  "sh -c 'until test -e go\ndo :\ndone'",
  'tail -f /dev/null',
  'python3 -m http.server & pytest',
  'docker compose up -d',
  'docker compose up -Vd web',
  'docker compose up --wait',
  'docker compose up --no-start',
  'docker compose up --abort-on-container-exit',
  'docker compose up --exit-code-from=tests',
  'docker compose up --help',
  'docker compose -f a.yml logs',
  'docker compose --profile watch build',
  'docker compose run app watch',
  'docker rm -f logs',
  'docker compose up & pytest',
])('%s takes a slot', (line) => expect(needsNoSlot(line)).toBe(false));

const terminal = { columns: 80, rows: 24 };

test.each(['bash', 'zsh -l'])('the shell `%s` needs no slot at a terminal', (line) => {
  expect(needsNoSlot(line, { terminal })).toBe(true);
});

test('a shell that is given work takes a slot, even at a terminal', () => {
  expect(needsNoSlot('bash -c make', { terminal })).toBe(false);
});

test('a light item of a batch takes a slot', () => {
  expect(needsNoSlot('ls', { batch: makeJobId(1, new Uint8Array(16)) })).toBe(false);
});

test('the only command of a call takes a slot where it would without a batch id', () => {
  const call = { batch: makeJobId(1, new Uint8Array(16)), sole: true } as const;
  const lines = ['ls', 'git status', 'vite', 'sleep 9', 'make'];
  expect(lines.filter((line) => needsNoSlot(line, call))).toEqual(['ls', 'git status', 'vite']);
});

test('`docker compose up` needs no slot in a batch', () => {
  expect(needsNoSlot('docker compose up', { batch: makeJobId(1, new Uint8Array(16)) })).toBe(true);
});

test('a server that reserves cpus takes a slot', () => {
  expect(needsNoSlot('vite', { requires: { ...NO_REQUIREMENTS, cpus: 1 } })).toBe(false);
});

test('a light command that reserves memory takes a slot', () => {
  expect(needsNoSlot('ls', { requires: { ...NO_REQUIREMENTS, memory_bytes: 1 } })).toBe(false);
});
