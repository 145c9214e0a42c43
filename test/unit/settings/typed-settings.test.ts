import { expect, it } from 'vitest';
import { valueAt } from '../../../src/settings/toml-file.ts';
import { changesOf, pathOf } from '../../../src/settings/typed-settings.ts';

it.each<[string, string[], unknown]>([
  ['slots', ['4'], 4],
  ['name', ['42'], '42'],
  ['mdns', ['off'], false],
  ['jobs.output_max_bytes', ['2GB'], '2GB'],
  ['exec.deny', ['git push'], ['git push']],
  ['exec.deny', ['rm,dd'], ['rm', 'dd']],
  ['exec.deny', ['a,b', 'c'], ['a,b', 'c']],
  ['exec.deny', ['["a,b"]'], ['a,b']],
  ['exec.env_allow', ['[]'], []],
  ['peers', ['[::1]:7'], ['[::1]:7']],
  ['exec.launcher_options', ['--partition=a,b'], ['--partition=a,b']],
  ['labels.example.org/disk', ['1'], '1'],
])('`config set %s` with %j writes %j', (key, words, value) => {
  expect(changesOf(key, words, {})).toMatchObject([{ value }]);
});

it.each([
  ['second_try', ['exact'], 'did you mean jobs.second_try?'],
  ['log', ['debug'], 'it has log.level, log.bytes_max'],
  ['route.os', ['linux'], 'must be one of "same", "any"; nothing was changed'],
  ['slots', ['1', '2'], 'must be "auto"'],
  ['listen', ['47471'], 'such as 0.0.0.0:47471'],
  ['peers', ['tower', '47471'], '47471 is only a port'],
])('`config set %s` with %j is refused with: %s', (key, words, message) => {
  expect(() => changesOf(key, words, {})).toThrow(message);
});

it('`config set labels` removes the labels that it does not name', () => {
  expect(changesOf('labels', ['disk=ssd'], { room: 'attic' })).toEqual([
    { path: ['labels', 'room'], value: undefined },
    { path: ['labels', 'disk'], value: 'ssd' },
  ]);
});

it('a label that is named like a member of every object is absent', () => {
  expect(valueAt({ labels: {} }, pathOf('labels.constructor'))).toBeUndefined();
});
