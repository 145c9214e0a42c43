// Builds the shell scripts in a view's private folder. They keep the view's commands from using build servers (such as
// Gradle's) outside the view, which see other files at the same paths. The scripts' variables begin with `mw_`, since
// an assignment would also change an exported variable of the same name.
import { fillScript, quoted } from '../../util/index.ts';
import {
  APPENDED_WORDS,
  CONTAINER_CLIENTS,
  LINES_BEFORE,
  USER_SWITCHERS,
  SERVER_MARKERS,
  SERVER_WRAPPERS,
  VIEW_VARIABLE,
  withPlaces,
} from '../../commands/rules/environment/server-tools.ts';
import END from './end.sh' with { type: 'text' };
import ENTER from './enter.sh' with { type: 'text' };
import WRAPPER from './wrapper.sh' with { type: 'text' };

/** A background loop beside a command must survive signals sent to the command's process group, such as SIGUSR1. */
export const IGNORE_SIGNALS = "trap '' HUP INT QUIT PIPE ALRM TERM TSTP USR1 USR2";
const PLACES = { own: `"$${VIEW_VARIABLE}"`, kept: '"$mw_kept"', port: '' };

export interface ViewLayout {
  /** The folder on the disk that the tree's build servers may fill. */
  readonly kept: string;
  readonly own: string;
  /** Pairs of a path in the view that leads into the tree, and the path of the same folder outside of the view. */
  readonly paths: readonly (readonly [shown: string, real: string])[];
  readonly hasOneAccount: boolean;
}

/** @returns shell lines that fill the current folder, the view's private one, with the scripts and wrappers */
export function privateFolderScript({ kept, own, paths, hasOneAccount }: ViewLayout): string {
  const places = { kept: quoted(kept), own: quoted(own) };
  const needAccounts = hasOneAccount ? USER_SWITCHERS : [];
  const servers = SERVER_WRAPPERS.map(({ programs, line }) => [programs.split(' '), withPlaces(line, PLACES)] as const);
  const names = [...new Set([...servers.flatMap(([programs]) => programs), ...CONTAINER_CLIENTS, ...needAccounts])];
  const wrapper = fillScript(WRAPPER, {
    ...places,
    swaps: paths.map(([shown, real]) => `mw_swap ${quoted(shown)} ${quoted(real)} "\${1-}"`).join('; '),
    servers: servers.map(([programs, line]) => `case $mw_name in ${programs.join('|')}) ${line};; esac`).join('\n'),
    containers: CONTAINER_CLIENTS.join('|'),
    needAccounts: needAccounts.join('|') || "''",
  });
  const appended = APPENDED_WORDS.map(
    ([name, words]) => `export ${name}="\${${name}:+$${name} }"${withPlaces(words, PLACES)}`,
  );
  const before = [...appended, ...LINES_BEFORE].join('\n');
  const write = (file: string, text: string): string => `printf '%s\\n' ${quoted(text)} > ${file}`;
  const root = quoted(paths[0]?.[0] ?? '');
  return [
    `mkdir -p commands ${names.map((name) => `wrappers/${name}`).join(' ')}`,
    write('enter', fillScript(ENTER, { ...places, root, wrapped: quoted(names.join(' ')), before })),
    write('end', fillScript(END, { signs: SERVER_MARKERS.map((sign) => `-e ${quoted(sign)}`).join(' ') })),
    `wrapper=${quoted(wrapper)}`,
    `for name in ${names.join(' ')}; do printf '%s\\n' "$wrapper" > "wrappers/$name/$name"; done`,
    'chmod 755 wrappers/*/*',
  ].join('\n');
}
