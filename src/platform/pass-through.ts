// Makes the shell scripts that stand between a program and its caller: shims and catchers. The
// program must inherit through them all that it would inherit without them.
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { fillScript } from '../util/index.ts';
import { ifThere, textIn, UNREADABLE } from './files/if-there.ts';
import SHARED_FUNCTIONS from './pass-through.sh' with { type: 'text' };

const PRIVATE_MODE = 0o700;
/**
 * Dash, the sh of Debian, drops exported functions and variables with names such as `a.b`, so bash
 * runs these scripts on Linux. With -p, bash passes these on, but does not read BASH_ENV or import
 * functions and options itself.
 */
const BASH = '/bin/bash';
/** Under bash, a script reads the caller's SHELLOPTS from this file, which only Linux has. */
const PROC_ENVIRON = '/proc/self/environ';

export function isProgram(path: string): boolean {
  const isFile = ifThere(() => statSync(path).isFile(), UNREADABLE) === true;
  return isFile && ifThere(() => accessSync(path, constants.X_OK), UNREADABLE) !== null;
}

const firstLine = (): string =>
  isProgram(BASH) && existsSync(PROC_ENVIRON) ? `#!${BASH} -p` : '#!/bin/sh';

/** Chooses the script's shell, and puts the shared functions in the place of `@pass_through@`. */
export const passThroughScript = (script: string): string =>
  script
    .replace('#!/bin/sh', firstLine())
    .replace('@pass_through@', () => fillScript(SHARED_FUNCTIONS));

/**
 * A tiny script that sets some variables, and goes on in a script which many programs share. Unlike
 * a link to that script, it still stands for its program after `readlink -f`.
 * @param words the shared script's path and the values, quoted for a shell
 */
export function starterScript(words: { script: string } & Record<string, string>): string {
  const { script, ...variables } = words;
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}\n`);
  return `${firstLine()}\n${assignments.join('')}. ${script}\n`;
}

/**
 * Writes a script unless it has this text already. The write is atomic, since other processes may
 * write or run it. A link is replaced, and never written through.
 */
export function writeIfChanged(path: string, text: string): void {
  if (textIn(path) === text) return;
  mkdirSync(dirname(path), { recursive: true, mode: PRIVATE_MODE });
  writeFileSync(`${path}.${process.pid}`, text, { mode: PRIVATE_MODE });
  renameSync(`${path}.${process.pid}`, path);
}
