import type { Facts } from '../../../protocol/facts.ts';
import {
  companionsOf,
  familyOf,
  installedName,
  MANAGED_TOOLS,
  managedVersions,
} from '../../../util/index.ts';
import type { PlacementRequest, ToolRules } from '../../../commands/rules/placement-request.ts';
import { versionHere, versionOf } from './requirements.ts';

/**
 * What a command finds on a node, once the node's version managers have given it the versions that
 * fit best.
 */
export interface FittedVersions {
  readonly facts: Facts;
  /** The versions that the managers are to provide, named as in the node's facts: `node@22.1.0`. */
  readonly installed: readonly string[];
  /** The versions that still don't fit, as phrases to follow the node's name in a message. */
  readonly differs: readonly string[];
}

/** A version gets points for fitting the project's pin, and fewer for fitting the version here. */
const POINTS = { pin: 2, here: 1, both: 3 };

/**
 * Picks the best of the tool versions that a node's managers (nvm, pyenv, …) have. The PATH's
 * version wins ties.
 */
export function fitVersions(
  request: PlacementRequest,
  here: Facts,
  there: Facts,
  rules: ToolRules,
): FittedVersions {
  const called = [...request.tools, ...(request.innerTools ?? [])];
  const families = new Set<string>();
  const installed: string[] = [];
  const differs: string[] = [];
  let { tools } = there;
  // A pin counts also for a tool that the command does not name, since any script may call it.
  for (const tool of [...called, ...Object.keys(request.pins)]) {
    const family = familyOf(tool);
    const isCalled = called.includes(tool);
    if (families.has(family)) continue;
    families.add(family);
    const ours = isCalled ? versionHere(request, here, tool) : '';
    const pin = Object.hasOwn(request.pins, tool) ? request.pins[tool] : undefined;
    const pointsOf = (version: string): number =>
      (pin === undefined || rules.pinSatisfied(pin, version, tool) ? POINTS.pin : 0) +
      (ours === '' || rules.compatible(tool, ours, version) ? POINTS.here : 0);
    const usual = versionOf(there, tool);
    const isMissing = isCalled && !Object.hasOwn(there.tools, tool);
    const pointsIfUnknown = ours === '' && pin === undefined ? POINTS.both : POINTS.pin;
    const usualPoints = usual === '' ? pointsIfUnknown : pointsOf(usual);
    const toBeat = isMissing ? -1 : usualPoints;
    const [best] = (toBeat === POINTS.both ? [] : managedVersions(there.tools, family))
      .filter((version) => pointsOf(version) > toBeat)
      .toSorted(
        (a, b) =>
          pointsOf(b) - pointsOf(a) || Number(b === ours) - Number(a === ours) || newestFirst(a, b),
      );
    if (best !== undefined) {
      installed.push(installedName(family, best));
      const same = (MANAGED_TOOLS.get(family) ?? [tool]).map((name) => [name, best]);
      // The version of the npm that comes with the chosen Node.js is unknown, so it is assumed to
      // fit.
      const beside = companionsOf(family).map((name) => [name, versionHere(request, here, name)]);
      tools = { ...tools, ...Object.fromEntries([...same, ...beside]) };
    }
    const version = best ?? usual;
    const isReported =
      isCalled && version !== '' && (MANAGED_TOOLS.has(family) || pin !== undefined);
    if (isReported && pointsOf(version) < POINTS.both)
      differs.push(differenceText(tool, version, ours, pin));
  }
  return { facts: tools === there.tools ? there : { ...there, tools }, installed, differs };
}

const sortable = (version: string): string =>
  version.replaceAll(/\d+/g, (digits) => digits.padStart(8, '0'));
const newestFirst = (a: string, b: string): number => (sortable(a) < sortable(b) ? 1 : -1);

function differenceText(
  tool: string,
  there: string,
  here: string,
  pin: string | undefined,
): string {
  const wanted = [
    ...(here === '' ? [] : [`here is ${here}`]),
    ...(pin === undefined ? [] : [`the project pins ${pin}`]),
  ];
  return `runs ${tool} ${there}, but ${wanted.join(' and ')}: no version manager there (nvm, mise, asdf, pyenv, rustup) has one that fits better`;
}
