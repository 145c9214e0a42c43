// Makes the first lines of a file that is both a script of `sh` and a program of Node.js.
import { fillScript } from '../../util/index.ts';
import { linesToSetAside } from './node-variables.ts';

/**
 * The shell takes the second line for a command that does nothing, and never reads beyond its `exec`.
 * Node.js takes it for a string and the start of a comment.
 * @param script the text of start.sh
 */
export function programHead(script: string): string {
  const lines = fillScript(script, { set_aside: linesToSetAside().join('\n') });
  return `#!/bin/sh\n':' /*\n${lines}\n*/`;
}
