import type { PreparationContext } from '../../../../src/jobs/origin/preparation/examine-command.ts';

/** The services of a node that has run nothing yet, and has no links, projects or servers. */
export const NEW_NODE: Omit<PreparationContext, 'directories' | 'machineLists' | 'probe'> = {
  link: () => null,
  ownLoad: () => ({ slots_free: 1, overloaded: false }),
  login: { env: {} },
  user: null,
  projects: {
    scanForPlacement: async () => null,
    mayLeave: () => false,
    staleNotice: () => null,
    placeOf: () => null,
    undecidedAround: async () => null,
    scannedFor: () => null,
    noteVersions: () => undefined,
    hasProductsElsewhere: () => false,
  },
  history: {
    loadProject: async () => undefined,
    memoryOf: () => null,
    estimate: () => null,
    longestS: () => null,
    worksLong: () => false,
  },
  triesByHand: { whyHere: async () => null, whyUneditedStays: async () => null },
  track: {
    hasPassedChecksOn: () => false,
    variablesNewToChecks: () => [],
    statesElsewhere: () => [],
    whyHere: () => null,
    leftOutNodes: async () => new Map(),
    nodesUnfitForFirstTry: () => new Map(),
    nodesUnfitForGroup: () => new Map(),
  },
  origin: { canRunHere: () => false, candidates: () => [], unseen: () => [] },
  servers: {
    sentToAnyNode: () => ({}),
    mayMention: async () => true,
    serversAmong: async () => new Set(),
  },
  environments: {
    readExcludedFiles: async () => undefined,
    readSkippedFiles: async () => undefined,
    mayStart: async () => true,
    answers: () => [],
    undecidedFor: async () => [],
    withoutUnnamed: async () => [],
    setByFiles: async () => [],
    forNode: () => null,
    sentToAnyNode: () => ({}),
    unnamedIn: async () => [],
  },
};
