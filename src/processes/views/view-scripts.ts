// Builds the shell scripts in a view's private folder. They keep the view's commands from using
// build servers (such as Gradle's) outside the view, which see other files at the same paths. The
// scripts' variables begin with `mw_`, since an assignment would also change an exported variable
// of the same name.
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
import KEEP from './keep.sh' with { type: 'text' };
import PLACES_SCRIPT from './places.sh' with { type: 'text' };
import { lostPlaceMessage, outermost, type ShownPlace } from './shown-places.ts';
import WRAPPER from './wrapper.sh' with { type: 'text' };

/**
 * A background loop beside a command must survive signals sent to the command's process group, such
 * as SIGUSR1.
 */
export const IGNORE_SIGNALS = "trap '' HUP INT QUIT PIPE ALRM TERM TSTP USR1 USR2";
const PLACES = { own: `"$${VIEW_VARIABLE}"`, kept: '"$mw_kept"', port: '' };

interface PlaceInView extends ShownPlace {
  readonly isInHome?: boolean | undefined;
}

export interface ViewLayout {
  /** The folder on the disk that the tree's build servers may fill. */
  readonly kept: string;
  readonly own: string;
  readonly paths: readonly PlaceInView[];
  readonly hasOneAccount: boolean;
}

function placesScript(paths: readonly PlaceInView[]): string {
  const calls = outermost(paths).map(
    ({ path, real, isInHome }) =>
      `"$1" ${quoted(path)} ${quoted(real)} ${isInHome === true ? 'in-home' : "''"}`,
  );
  return fillScript(PLACES_SCRIPT, { calls: calls.join(' && ') });
}

/**
 * @returns shell lines that fill the current folder, the view's private one, with the scripts and
 *   wrappers
 */
export function privateFolderScript({ kept, own, paths, hasOneAccount }: ViewLayout): string {
  const places = { kept: quoted(kept), own: quoted(own) };
  const needAccounts = hasOneAccount ? USER_SWITCHERS : [];
  const servers = SERVER_WRAPPERS.map(
    ({ programs, line }) => [programs.split(' '), withPlaces(line, PLACES)] as const,
  );
  const names = [
    ...new Set([
      ...servers.flatMap(([programs]) => programs),
      ...CONTAINER_CLIENTS,
      ...needAccounts,
    ]),
  ];
  const wrapper = fillScript(WRAPPER, {
    ...places,
    swaps: paths
      .map(({ path, real }) => `mw_swap ${quoted(path)} ${quoted(real)} "\${1-}"`)
      .join('; '),
    servers: servers
      .map(([programs, line]) => `case $mw_name in ${programs.join('|')}) ${line};; esac`)
      .join('\n'),
    containers: CONTAINER_CLIENTS.join('|'),
    needAccounts: needAccounts.join('|') || "''",
  });
  const appended = APPENDED_WORDS.map(
    ([name, words]) => `export ${name}="\${${name}:+$${name} }"${withPlaces(words, PLACES)}`,
  );
  const before = [...appended, ...LINES_BEFORE].join('\n');
  const write = (file: string, text: string): string => `printf '%s\\n' ${quoted(text)} > ${file}`;
  const root = paths[0]?.path ?? '';
  const proof = {
    places: placesScript(paths),
    refusal: quoted(`meshwork: ${lostPlaceMessage(root)}`),
  };
  return [
    `mkdir -p commands ${names.map((name) => `wrappers/${name}`).join(' ')}`,
    write(
      'enter',
      fillScript(ENTER, {
        ...places,
        ...proof,
        root: quoted(root),
        wrapped: quoted(names.join(' ')),
        before,
      }),
    ),
    write('keep', fillScript(KEEP, { ...places, ...proof })),
    write(
      'end',
      fillScript(END, { signs: SERVER_MARKERS.map((sign) => `-e ${quoted(sign)}`).join(' ') }),
    ),
    `wrapper=${quoted(wrapper)}`,
    `for name in ${names.join(' ')}; do printf '%s\\n' "$wrapper" > "wrappers/$name/$name"; done`,
    'chmod 755 wrappers/*/*',
  ].join('\n');
}
