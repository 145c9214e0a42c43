// A node with a launcher runs no commands itself, so the load of its own machine does not count.
import type { NodeProbe } from '../../platform/machine/system-probe.ts';

const IDLE = {
  cpu_percent: 0,
  memory_percent: 0,
  load_1m: 0,
  psi_cpu_some_avg10: 0,
  isMemoryShort: false,
  memory_critical: undefined,
};

export function withoutOwnLoad(own: NodeProbe): NodeProbe {
  return {
    managers: own.managers,
    get searchPath() {
      return own.searchPath;
    },
    facts: () => own.facts(),
    start: (onFacts) => own.start(onFacts),
    stop: () => own.stop(),
    whenProbed: () => own.whenProbed(),
    refreshManagers: () => own.refreshManagers(),
    lookFor: (names) => own.lookFor(names),
    hasTool: (name) => own.hasTool(name),
    bareClientsAmong: (tools, variables) => own.bareClientsAmong(tools, variables),
    toolsOf: (names, caller) => own.toolsOf(names, caller),
    sampleLoad: () => ({ ...own.sampleLoad(), ...IDLE }),
  };
}
