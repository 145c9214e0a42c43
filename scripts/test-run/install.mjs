// Installs what the tests of a run need, and says so first.
import { spawnSync } from 'node:child_process';
import {
  canBootstrapDebian13,
  canUseApt,
  installPackages,
  missingPackages,
} from './system-packages.mjs';
import { needsOf } from './test-files.mjs';
import { ToolCache, toolsFrom } from './tool-cache.mjs';
import { CONDA_TOOLS, DEBIAN_13, DEBIAN_TOOLS, OLD_NODES, NPM_TOOLS } from './tools.mjs';

/** The tools that the suites of `--all` run for real, as far as this machine can fetch them. */
function toolsOfSuites() {
  const fromNpm = toolsFrom('npm', NPM_TOOLS);
  if (process.platform !== 'linux') return fromNpm;
  const hasMicromamba = spawnSync('micromamba', ['--version']).status === 0;
  const fromConda = hasMicromamba ? toolsFrom('conda-forge', CONDA_TOOLS) : [];
  const fromDebian = canUseApt() ? toolsFrom('Debian', DEBIAN_TOOLS) : [];
  const debian13 = canBootstrapDebian13() ? toolsFrom('Debian 13', DEBIAN_13) : [];
  return [...fromNpm, ...toolsFrom('npm', OLD_NODES), ...fromConda, ...fromDebian, ...debian13];
}

function announce(packages, tools, cache) {
  if (packages.length > 0)
    console.log(`\nThis run installs with apt, and starts no service:\n  ${packages.join(' ')}`);
  for (const source of new Set(tools.map((tool) => tool.source))) {
    const names = tools.filter((tool) => tool.source === source).flatMap((tool) => tool.packages);
    console.log(`\nThis run fetches from ${source} into ${cache.folder}:\n  ${names.join(' ')}`);
  }
}

/** Says what is missing, and then installs it. */
export async function install({ steps, toolsFolder }, tools, packages = []) {
  const cache = new ToolCache(`${toolsFolder}-cache`);
  const toFetch = tools.filter((tool) => !cache.has(tool));
  announce(packages, toFetch, cache);

  // With debootstrap and apt's lists in place, Debian 13 can be fetched beside all the rest.
  await installPackages(steps, packages.slice(0, 1));
  const fromDebian = tools.filter((tool) => tool.source === 'Debian');
  const others = tools.filter((tool) => !fromDebian.includes(tool));
  await Promise.all([
    installPackages(steps, packages.slice(1)),
    cache.provide(steps, others, toolsFolder),
  ]);
  // Only one apt can work at a time.
  await cache.provide(steps, fromDebian, toolsFolder);
}

/** @param {string[]} tests their names */
export function installFor(run, tests) {
  const needs = needsOf(tests);
  const tools = toolsOfSuites().filter(({ name }) => needs.includes(name));
  return install(run, tools, missingPackages(needs));
}
