import { expect, it } from 'vitest';
import { TerminalModes } from '../../../../src/util/terminal-modes.ts';

it('the tracker of terminal modes follows modes wherever the output is split', () => {
  const output = 'a\u001B[?1049h\u001B[?1;2004h\u001B=\u001B[?25l\u001B[?2004l\u001B[?7h';
  for (let at = 0; at <= output.length; at++) {
    const modes = new TerminalModes();
    modes.read(output.slice(0, at));
    modes.read(output.slice(at));
    expect(modes.names).toEqual(['1049', '1', 'keypad', '25']);
    modes.read(modes.resetSequence);
    expect(modes.names).toEqual([]);
    expect(modes.altScreenExits).toBe(1);
  }
});

it('the tracker of terminal modes sets no mode that it does not know, whatever another node names', () => {
  expect(new TerminalModes(['\u001B]0;x', '3', '1']).setSequence).toBe('\u001B[?1h');
});
