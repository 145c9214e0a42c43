// Compares the packages that an executor has installed (there) with those at the origin (here). It
// describes the differences to the user, and builds the command that removes those that it can.
import type { InstalledPackage, PrepareStep } from '../../protocol/sync/tree-session.ts';
import { namesOf, quoteWord, textOfBytes } from '../../util/index.ts';

const SHOWN_MAX = 3;

type Packages = readonly InstalledPackage[];

interface Difference {
  readonly name: string;
  readonly here: InstalledPackage | undefined;
  readonly there: InstalledPackage | undefined;
}

/**
 * The lenient comparison. Install scripts write per-machine files, so only their count or machine
 * code matters.
 */
function isRoughlySame(here: InstalledPackage, there: InstalledPackage): boolean {
  if (here.script === undefined && here.kind !== 'generated') return here.hash === there.hash;
  if (here.is_native || there.is_native) return here.is_native === there.is_native;
  return here.kind === 'generated' ? here.hash === there.hash : here.files === there.files;
}

export const isIdentical = (here: InstalledPackage, there: InstalledPackage): boolean =>
  here.hash === there.hash && here.is_native === there.is_native;

const keyOf = ({ name, version }: InstalledPackage): string => `${name}\0${version}`;
const byKey = (packages: Packages): Map<string, InstalledPackage> =>
  new Map(packages.map((one) => [keyOf(one), one]));

/**
 * Compares the packages here and there, except platform-specific ones. Generated and linked ones
 * come first.
 */
export function differencesOf(
  here: Packages,
  there: Packages,
  areSame = isRoughlySame,
): Difference[] {
  const hereByKey = byKey(here);
  const thereByKey = byKey(there);
  const onlyThere = new Map(
    there.filter((one) => !hereByKey.has(keyOf(one))).map((one) => [one.name, one]),
  );

  const found: Difference[] = [];
  for (const one of here) {
    const sameVersion = thereByKey.get(keyOf(one));
    if (sameVersion !== undefined) {
      if (!areSame(one, sameVersion)) found.push({ name: one.name, here: one, there: sameVersion });
      continue;
    }

    const otherVersion = onlyThere.get(one.name);
    onlyThere.delete(one.name);
    if (otherVersion !== undefined || !one.is_optional)
      found.push({ name: one.name, here: one, there: otherVersion });
  }
  for (const [name, one] of onlyThere)
    if (!one.is_optional) found.push({ name, here: undefined, there: one });

  const isOfPlainPackage = (one: Difference): boolean =>
    (one.here ?? one.there)?.kind === undefined;
  return found.sort(
    (one, other) => Number(isOfPlainPackage(one)) - Number(isOfPlainPackage(other)),
  );
}

function stateOf(one: InstalledPackage | undefined): string {
  if (one === undefined) return 'missing';
  if (one.kind === 'link')
    return one.version === '' ? 'a link out of the project' : `a link to ${one.version}`;
  return one.kind === 'generated' ? 'generated' : one.version || 'installed';
}

function textOf({ name, here, there }: Difference): string {
  const one = here ?? there;
  const isOnOneSide = here === undefined || there === undefined;
  const isPlainPackage = one?.kind === undefined;
  // The text names the version, since the side that lacks it may have another one.
  if (isOnOneSide && isPlainPackage && one?.version)
    return `${name} ${one.version} is missing ${here === undefined ? 'here' : 'there'}`;
  if (stateOf(here) !== stateOf(there))
    return `${name} is ${stateOf(here)} here and ${stateOf(there)} there`;
  if (here?.script === undefined) return `${name} has other files there`;
  return `the install script of ${name} has left other files there`;
}

export function differencesText(differences: readonly Difference[]): string {
  const shown = differences.slice(0, SHOWN_MAX).map((one) => textOfBytes(textOf(one)));
  return namesOf(shown, differences.length);
}

const wordsOf = (words: readonly string[]): string =>
  [...new Set(words.map(textOfBytes))].map(quoteWord).join(' ');

/** The shell line that brings a fresh install nearer to the one here; null if there is none. */
export function fixUpCommand(
  { tool, makes }: PrepareStep,
  here: Packages,
  there: Packages,
): string | null {
  if (tool === 'python3') {
    const environment = makes[0]?.split('/').at(-1) ?? '.venv';
    return pipCommand(environment, differencesOf(here, there));
  }

  const names = wordsOf(skippedScripts(here, there));
  if (names === '') return null;
  if (tool === 'npm')
    return `npm rebuild --ignore-scripts=false --dangerously-allow-all-scripts ${names}`;
  const allowScripts = '--config.ignore-scripts=false --config.dangerously-allow-all-builds=true';
  return tool === 'pnpm' ? `pnpm rebuild ${allowScripts} ${names}` : null;
}

/**
 * The packages whose install script has run here and not there. No package manager records that, so
 * it is inferred from the files that a script left. If one script has run here, so have all others
 * that the settings here allow.
 */
function skippedScripts(packagesHere: Packages, packagesThere: Packages): string[] {
  const thereByKey = byKey(packagesThere);
  const notRunThere = packagesHere.flatMap((here) => {
    const there = thereByKey.get(keyOf(here));
    if (here.script === undefined || there === undefined || there.script === 'runs') return [];
    return [{ here, there }];
  });

  const anyHasRunHere =
    notRunThere.some(({ here, there }) => here.is_native === true || !isIdentical(here, there)) ||
    packagesHere.some((here) => here.kind === 'generated' && !thereByKey.has(keyOf(here)));

  return notRunThere
    .filter(
      ({ here, there }) =>
        hasLeftMoreHere(here, there) || (anyHasRunHere && here.script === 'runs'),
    )
    .map(({ here }) => here.name);
}

function hasLeftMoreHere(here: InstalledPackage, there: InstalledPackage): boolean {
  if (there.is_native) return false;
  return here.is_native === true || (here.files ?? 0) > (there.files ?? 0);
}

/**
 * Builds the pip command that installs the origin's versions, which requirements need not pin. A
 * package that they don't name is not fetched: the origin's may be from another index, and a
 * stranger may own its name in the public one.
 */
function pipCommand(environment: string, differences: readonly Difference[]): string | null {
  const wanted = differences.flatMap(({ name, here, there }) => {
    if (here?.kind === 'link') return here.version === '' ? [] : [`--editable=${here.version}`];
    if (here === undefined || there === undefined) return [];

    // Only a package that was installed from a path or URL has a hash.
    const isReleaseFromIndex = here.hash === '' && here.version !== '';
    return isReleaseFromIndex ? [`${name}==${here.version}`] : [];
  });
  const spare = differences.filter(({ here }) => here === undefined).map(({ name }) => name);

  const pip = `${environment}/bin/python -m pip --disable-pip-version-check`;
  const lines: string[] = [];
  if (wanted.length > 0) lines.push(`${pip} install --no-deps ${wordsOf(wanted)}`);
  if (spare.length > 0) lines.push(`${pip} uninstall --yes ${wordsOf(spare)}`);
  return lines.length === 0 ? null : lines.join(' && ');
}
