import { expect, it } from 'vitest';
import { readerOfInput } from '../../../../src/commands/rules/input-readers.ts';

it.each([
  ['cat > ~/conf', 'cat'],
  ['cat -v', 'cat'],
  ['cat head - > f', 'cat'],
  ['cat /dev/stdin > f', 'cat'],
  ['cat < /dev/stdin > f', 'cat'],
  ['cat 3< f', 'cat'],
  ['cat | sort > f', 'cat'],
  ['key=$(cat); echo "$key" > f', 'cat'],
  ['mkdir -p d && /bin/cat >> d/f', 'cat'],
  ["sudo sh -c 'cat > /etc/f'", 'cat'],
  ['save() { cat > f; }; save', 'cat'],
  ['tee f', 'tee'],
  ['sudo -u app tee -a f >/dev/null', 'tee'],
  ['echo x | tee a; tee b', 'tee'],
  ['bash', 'bash'],
  ['bash -s', 'bash'],
  ['bash -s -- one two', 'bash'],
  ['bash -euo pipefail', 'bash'],
  ['bash /dev/stdin', 'bash'],
  ['sudo env A=1 sh -', 'sh'],
  ['bash -s - one', 'bash'],
  ['bash -v', 'bash'],
  ['fish', 'fish'],
  ['cat > f; exec </dev/null', 'cat'],
  ['(exec </dev/null); cat', 'cat'],
  ['exec </dev/null & cat', 'cat'],
  ['exec 3< f; cat', 'cat'],
  ['exec > log; cat', 'cat'],
  ['sort < f; cat', 'cat'],
])('`%s` reads the input of its line by %s', (line, reader) => {
  expect(readerOfInput({ kind: 'line', line })).toBe(reader);
});

it.each([
  'uptime',
  'echo cat tee bash',
  'echo x | tee f',
  'echo x | sudo tee f',
  "echo x | sudo sh -c 'cat > f'",
  'echo x | { cd d; cat > f; }',
  'make 2>&1 | tee log',
  'make > >(tee log)',
  'log() { tee -a f; }; make | log',
  'cat f',
  'cat -n "$FILE"',
  'cat < f',
  'cat <<EOF > f\nx\nEOF',
  'tee f <<< x',
  '(cat; cat) < f',
  'while read x; do cat; done < f',
  'xargs cat < list',
  'ls | xargs cat',
  'find . -exec cat {} +',
  'bash -c uptime',
  "bash -c ''",
  'bash -c "$(curl -s localhost/s)"',
  'bash <(curl -s localhost/s)',
  'curl -s localhost/s | bash',
  'bash script',
  'bash -x script -s',
  'bash < script',
  'bash <<EOF\ncat\nEOF',
  'bash --version',
  'bash -version',
  'bash - x.sh',
  'fish -v',
  'fish --command=ls',
  'exec </dev/null; cat',
  'cd d; exec < f; cd e && tee g',
  'exec < f && cat',
  'command -v bash',
  '$PYTHON -V',
])('`%s` does not read the input of its line', (line) => {
  expect(readerOfInput({ kind: 'line', line })).toBeNull();
});

it('a program with its arguments reads the input as the same line does', () => {
  expect(readerOfInput({ kind: 'argv', argv: ['sudo', 'tee', 'f'] })).toBe('tee');
});
