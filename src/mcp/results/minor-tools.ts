// Takes the tools by which nobody chooses a machine out of the status that a model gets.
import type { StatusReport } from '../../client/types.ts';
import { MINOR_PROGRAMS } from '../../platform/machine/version-questions.ts';

const BINARY_UTILITIES = ['nm', 'objdump', 'strip'];
const WITH_COMPILERS = ['libtool', 'pkg-config'];
const WITH_RUNTIMES = ['rake'];
const WITH_THE_SYSTEM = ['ldd', 'libstdc++', 'sw_vers', 'apt-get', 'dnf', 'apk'];
const SHELLS = ['bash', 'zsh', 'fish', 'tmux'];
const ARCHIVERS = ['tar', 'zip', 'unzip', 'gzip', 'xz', 'zstd'];
const SMALL_AIDS = ['ssh', 'rsync', 'curl', 'wget', 'jq', 'rg', 'fd', 'parallel'];

/** A tool that is not listed here is shown, so a new one is never hidden by mistake. */
const MINOR_TOOLS: ReadonlySet<string> = new Set(
  [BINARY_UTILITIES, WITH_COMPILERS, WITH_RUNTIMES, WITH_THE_SYSTEM, SHELLS, ARCHIVERS, SMALL_AIDS]
    .flat()
    .concat(MINOR_PROGRAMS)
    .map((tool) => `tool:${tool}`),
);

export function withoutMinorTools(report: StatusReport): StatusReport {
  const nodes = report.nodes.map((node) => ({
    ...node,
    capabilities: node.capabilities.filter((name) => !MINOR_TOOLS.has(name)),
  }));
  return { ...report, nodes };
}
