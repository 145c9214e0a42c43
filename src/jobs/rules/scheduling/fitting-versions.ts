import {
  companionsOf,
  familyOf,
  installedName,
  MANAGED_TOOLS,
  managedVersions,
} from '../../../toolchains/tables/managed-tools.ts';
import type { Facts } from '../../../protocol/mesh/facts.ts';
import type { PlacementRequest, ToolRules } from '../../../commands/rules/placement-request.ts';
import { versionHere, versionOf } from './requirements.ts';

/**
 * What a command finds on a node, once the node's version managers have given it the versions that
 * fit best.
 */
interface FittedVersions {
  readonly facts: Facts;
  /** The versions that the managers are to provide, named as in the node's facts: `node@22.1.0`. */
  readonly installed: readonly string[];
  /** The versions that still don't fit, as phrases to follow the node's name in a message. */
  readonly differs: readonly string[];
}

/** A version gets points for fitting the project's pin, and fewer for fitting the version here. */
const POINTS = { missing: -1, pin: 2, here: 1, both: 3 };

interface WantedTool {
  readonly tool: string;
  /** False if the project only pins it. */
  readonly isCalled: boolean;
  /** Empty if it is unknown, or does not matter since the tool is not called. */
  readonly versionHere: string;
  readonly pin: string | undefined;
}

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
  const installed: string[] = [];
  const differs: string[] = [];
  let facts = there;

  for (const wanted of wantedTools(request, here)) {
    const managed = betterManagedVersion(wanted, there, rules);
    if (managed !== undefined) {
      installed.push(installedName(familyOf(wanted.tool), managed));
      const provided = toolsProvidedWith(wanted.tool, managed, request, here);
      facts = { ...facts, tools: { ...facts.tools, ...provided } };
    }

    const version = managed ?? versionOf(there, wanted.tool);
    if (isReportedMisfit(wanted, version, rules)) differs.push(differenceText(wanted, version));
  }
  return { facts, installed, differs };
}

/**
 * The first tool of each family. A pin counts also for a tool that the command does not name, since
 * any script may call it.
 */
function wantedTools(request: PlacementRequest, here: Facts): WantedTool[] {
  const called = [...request.tools, ...(request.innerTools ?? [])];
  const byFamily = new Map<string, WantedTool>();

  for (const tool of [...called, ...Object.keys(request.pins)]) {
    if (byFamily.has(familyOf(tool))) continue;
    const isCalled = called.includes(tool);
    byFamily.set(familyOf(tool), {
      tool,
      isCalled,
      versionHere: isCalled ? versionHere(request, here, tool) : '',
      pin: Object.hasOwn(request.pins, tool) ? request.pins[tool] : undefined,
    });
  }
  return [...byFamily.values()];
}

/** The best version of the node's managers; undefined if none beats the one in its PATH. */
function betterManagedVersion(
  wanted: WantedTool,
  there: Facts,
  rules: ToolRules,
): string | undefined {
  const toBeat = pointsInPath(wanted, there, rules);
  if (toBeat === POINTS.both) return undefined;

  const points = (version: string): number => pointsOf(wanted, version, rules);
  const sameAsHere = (version: string): number => Number(version === wanted.versionHere);
  return managedVersions(there.tools, familyOf(wanted.tool))
    .filter((version) => points(version) > toBeat)
    .toSorted((a, b) => points(b) - points(a) || sameAsHere(b) - sameAsHere(a) || newestFirst(a, b))
    .at(0);
}

function pointsInPath(wanted: WantedTool, there: Facts, rules: ToolRules): number {
  if (wanted.isCalled && !Object.hasOwn(there.tools, wanted.tool)) return POINTS.missing;

  const version = versionOf(there, wanted.tool);
  if (version !== '') return pointsOf(wanted, version, rules);

  // A version that is not known gives way only to one that fits in every respect.
  const fitsAnyVersion = wanted.versionHere === '' && wanted.pin === undefined;
  return fitsAnyVersion ? POINTS.both : POINTS.pin;
}

function pointsOf(
  { tool, versionHere: ours, pin }: WantedTool,
  version: string,
  rules: ToolRules,
): number {
  const fitsPin = pin === undefined || rules.pinSatisfied(pin, version, tool);
  const fitsHere = ours === '' || rules.compatible(tool, ours, version);
  return (fitsPin ? POINTS.pin : 0) + (fitsHere ? POINTS.here : 0);
}

/** The programs that a manager provides with that version of a tool, each with its version. */
function toolsProvidedWith(
  tool: string,
  version: string,
  request: PlacementRequest,
  here: Facts,
): Facts['tools'] {
  const family = familyOf(tool);
  const ofFamily = (MANAGED_TOOLS.get(family) ?? [tool]).map((name) => [name, version]);
  // The version of the npm that comes with the chosen Node.js is unknown, so it is assumed to fit.
  const companions = companionsOf(family).map((name) => [name, versionHere(request, here, name)]);
  return Object.fromEntries([...ofFamily, ...companions]);
}

function isReportedMisfit(wanted: WantedTool, version: string, rules: ToolRules): boolean {
  if (!wanted.isCalled || version === '') return false;
  const matters = MANAGED_TOOLS.has(familyOf(wanted.tool)) || wanted.pin !== undefined;
  return matters && pointsOf(wanted, version, rules) < POINTS.both;
}

const sortable = (version: string): string =>
  version.replaceAll(/\d+/g, (digits) => digits.padStart(8, '0'));
const newestFirst = (a: string, b: string): number => (sortable(a) < sortable(b) ? 1 : -1);

function differenceText({ tool, versionHere: here, pin }: WantedTool, there: string): string {
  const wanted = [
    ...(here === '' ? [] : [`here is ${here}`]),
    ...(pin === undefined ? [] : [`the project pins ${pin}`]),
  ];
  return `runs ${tool} ${there}, but ${wanted.join(' and ')}: no version manager there (nvm, mise, asdf, pyenv, rustup) has one that fits better`;
}
