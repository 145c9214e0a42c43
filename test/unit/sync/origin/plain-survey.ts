import type { SendCost, SendCosts, Survey } from '../../../../src/sync/thread/origin-interface.ts';

/** What a node lacks, whether or not build folders pass to it. */
export const lacking = (bytes: number, missed: SendCost['missed'] = []): SendCosts => ({
  withBuilds: { bytes, missed },
  withoutBuilds: { bytes, missed },
  installedBytes: new Map(),
  pauseReason: null,
});

/** The size of the project of SURVEY, and so what a node without a tree lacks. */
export const PROJECT_BYTES = 3000;

/** What a node says of its system. Builds pass between two such nodes. */
export const FACTS = {
  os: 'linux',
  tools: { ldd: '2.36', 'libstdc++': '6.0.30' },
  overridden: false,
} as const;

/** A small project about which there is nothing to say. */
export const SURVEY: Survey = {
  withheld: [],
  undecided: [],
  sentSecrets: [],
  undecidedInside: [],
  withheldInside: [],
  whySecret: {},
  tracked: [],
  outward: [],
  dependencies: [],
  linkedToStore: [],
  installed: [],
  lockfiles: [],
  lockfileHash: '',
  hashesByLockfile: new Map(),
  home: '/home/ann',
  workTrees: [],
  settings: [],
  withheldSecrets: [],
  buildTree: null,
  notices: [],
  recurring: [],
  ignoredFolders: [],
  builds: [],
  recordedHomes: [],
  hasDotnetProjects: false,
  compiles: false,
  isBuildTreeInBuildFolder: false,
  costsWithoutTree: lacking(PROJECT_BYTES),
  costsWithTree: [],
  olderPrograms: [],
  testedPackages: {},
};
