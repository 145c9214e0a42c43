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
/** How a script in the view names the folders of build servers. */
const SERVER_PLACES = { own: `"$${VIEW_VARIABLE}"`, kept: '"$mw_kept"', port: '' };
const PNPM_NAMES = ['pnpm', 'pnpx', 'pn'];

interface PlaceInView extends ShownPlace {
  readonly isInHome?: boolean | undefined;
}

interface ViewLayout {
  /** The folder on the disk that the tree's build servers may fill. */
  readonly serverFolder: string;
  readonly privateFolder: string;
  readonly paths: readonly PlaceInView[];
  /** The view lies in a user namespace with one account, where programs such as sudo can't work. */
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
export function privateFolderScript(layout: ViewLayout): string {
  const wrapped = wrappedPrograms(layout);
  const keep = fillScript(KEEP, {
    own: quoted(layout.privateFolder),
    places: placesScript(layout.paths),
  });
  const end = fillScript(END, {
    signs: SERVER_MARKERS.map((sign) => `-e ${quoted(sign)}`).join(' '),
  });

  return [
    `mkdir -p commands ${wrapped.map((name) => `wrappers/${name}`).join(' ')}`,
    lineToWrite('enter', enterScript(layout, wrapped)),
    lineToWrite('keep', keep),
    lineToWrite('end', end),
    `wrapper=${quoted(wrapperScript(layout))}`,
    `for name in ${wrapped.join(' ')}; do printf '%s\\n' "$wrapper" > "wrappers/$name/$name"; done`,
    'chmod 755 wrappers/*/*',
  ].join('\n');
}

const lineToWrite = (file: string, text: string): string =>
  `printf '%s\\n' ${quoted(text)} > ${file}`;

const programsNeedingAccounts = ({ hasOneAccount }: ViewLayout): readonly string[] =>
  hasOneAccount ? USER_SWITCHERS : [];

/** The programs in front of which `wrapper.sh` stands in a command's PATH. */
function wrappedPrograms(layout: ViewLayout): string[] {
  const withServers = SERVER_WRAPPERS.flatMap(({ programs }) => programs.split(' '));
  const others = [...PNPM_NAMES, ...CONTAINER_CLIENTS, ...programsNeedingAccounts(layout)];
  return [...new Set([...withServers, ...others])];
}

function enterScript(layout: ViewLayout, wrapped: readonly string[]): string {
  const root = layout.paths[0]?.path ?? '';
  const exports = APPENDED_WORDS.map(
    ([name, words]) => `export ${name}="\${${name}:+$${name} }"${withPlaces(words, SERVER_PLACES)}`,
  );
  return fillScript(ENTER, {
    kept: quoted(layout.serverFolder),
    own: quoted(layout.privateFolder),
    root: quoted(root),
    wrapped: quoted(wrapped.join(' ')),
    places: placesScript(layout.paths),
    refusal: quoted(`meshwork: ${lostPlaceMessage(root)}`),
    before: [...exports, ...LINES_BEFORE].join('\n'),
  });
}

function wrapperScript(layout: ViewLayout): string {
  const swaps = layout.paths.map(
    ({ path, real }) => `mw_swap ${quoted(path)} ${quoted(real)} "\${1-}"`,
  );
  const servers = SERVER_WRAPPERS.map(({ programs, line }) => {
    const pattern = programs.replaceAll(' ', '|');
    return `case $mw_name in ${pattern}) ${withPlaces(line, SERVER_PLACES)};; esac`;
  });
  return fillScript(WRAPPER, {
    kept: quoted(layout.serverFolder),
    own: quoted(layout.privateFolder),
    swaps: swaps.join('; '),
    servers: servers.join('\n'),
    pnpm: PNPM_NAMES.join('|'),
    containers: CONTAINER_CLIENTS.join('|'),
    // The shell's `case` needs a pattern, so an empty list becomes `''`, which no program matches.
    needAccounts: programsNeedingAccounts(layout).join('|') || "''",
  });
}
