// pnpm and Volta keep installed packages in stores of their own, which only their own commands may
// change.

interface PackageManager {
  readonly name: string;
  /** Tells the user of another node how this one gets to a version. */
  readonly upgradeAdvice: (version: string) => string;
  readonly remove: string;
}

export const PNPM: PackageManager = {
  name: 'pnpm',
  // pnpm 10 would look for a relative path in its global folder.
  upgradeAdvice: (version) =>
    `Copy the package there and run: pnpm add -g "$PWD/meshwork-${version}.tgz" && meshwork restart`,
  remove: 'pnpm remove -g meshwork',
};

export const VOLTA: PackageManager = {
  name: 'Volta',
  upgradeAdvice: () =>
    'Move it to `--prefix ~/.local` as `meshwork doctor` says there, and upgrade again',
  remove: 'volta uninstall meshwork',
};

const STORES: readonly (readonly [folder: RegExp, manager: PackageManager])[] = [
  // Up to version 10: …/global/5/.pnpm/meshwork@1.0.0/node_modules/meshwork
  [/\/\.pnpm\/[^/]+\/node_modules\//, PNPM],
  // From version 11 on: …/store/v11/links/@/meshwork/1.0.0/HASH/node_modules/meshwork
  [/\/@\/meshwork\/[^/]+\/[0-9a-f]+\/node_modules\//, PNPM],
  // ~/.volta/tools/image/packages/meshwork/lib/node_modules/meshwork
  [/\/tools\/image\/packages\/meshwork\//, VOLTA],
];

/**
 * The manager in whose store a path of this package lies; null for any other place.
 * @param realPath has no links
 */
export const managerOf = (realPath: string): PackageManager | null =>
  STORES.find(([folder]) => folder.test(realPath))?.[1] ?? null;
