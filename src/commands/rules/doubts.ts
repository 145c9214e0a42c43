// What follows when meshwork knows that a job's result may be wrong. Scripts and `&&` read no
// notices, so each notice of a round has a kind, which decides whether an exit code of 0 stands.
// `src/jobs/verdict` decides by this table. What is known before a node is chosen is no doubt, but a
// reason to stay or to avoid that node.

/** The options by which a user accepts a doubt. With `--no-return`, no round raises one. */
export type Acceptance = '--os' | '--out' | '--clean';

interface Effects {
  /** Where no second try can follow, a check's code stands, and other commands exit with 125. */
  readonly ifChosen: 'notice' | 'second try' | 'exit 125';
  readonly ifNamed: 'notice' | 'exit 125';
  readonly acceptedBy: readonly Acceptance[];
  /** Other kinds leave the exit code of a check alone. */
  readonly bindsChecks?: true;
  /** It fails every job, as missing changes do, whatever its code and whichever job has caused it. */
  readonly bindsAll?: true;
  /** It holds for each build in the tree. Other kinds hold only for a job that was alone there. */
  readonly isOfProducts?: true;
  /** It ends with `apply`, or with a later round. */
  readonly waits?: true;
  /** After a second try, the line avoids the node until its tools or a lockfile change. */
  readonly liesThere?: true;
  /** Why a second try runs. It follows "Runs locally:". */
  readonly whyAgain?: (node: string) => string;
}

const STANDS = { ifChosen: 'notice', ifNamed: 'notice', acceptedBy: [] } as const;
/** A second try would overwrite what the user has done here meanwhile. */
const FAILS = { ifChosen: 'exit 125', ifNamed: 'exit 125', acceptedBy: [] } as const;
const LACKS_PRODUCTS = {
  ifChosen: 'second try',
  ifNamed: 'exit 125',
  acceptedBy: [],
  isOfProducts: true,
  whyAgain: (node: string) => `what it built on ${node} could not replace what is here`,
} as const;

const WORKS_ONLY_THERE = {
  ...LACKS_PRODUCTS,
  acceptedBy: ['--os', '--out', '--clean'],
  liesThere: true,
} as const;

/** Of several doubts with one consequence, the first in this order is told. */
const KINDS_OF_DOUBTS = {
  /** The node's version of a source or a database has lost, or one version of a script's new file. */
  conflict: FAILS,
  /** A job was given up, and a file of it was written here, too. */
  'redone here': { ...FAILS, bindsAll: true },
  /** The node's commits are in another branch than the one that they were made on. */
  'displaced commits': FAILS,
  /** A source stays on the node, as when it is a link here. */
  'source left there': FAILS,
  /** A script has written a secret, which never replaces the one here unasked. */
  'renewed secret': { ...FAILS, acceptedBy: ['--clean'] },
  /** A source, database or commit waits for a circumstance here to end, such as a rebase. */
  'waiting change': { ...FAILS, waits: true },

  /** A tracked file is held for the change itself, so that each run elsewhere would fare alike. */
  'held change': {
    ifChosen: 'second try',
    ifNamed: 'exit 125',
    acceptedBy: [],
    bindsChecks: true,
    waits: true,
    whyAgain: (node) => `some of what it changed on ${node} was held back for safety`,
  },

  /** Another program is at work in a build folder. */
  'busy build': { ...LACKS_PRODUCTS, waits: true },
  /** Something else has built here at the same time. */
  'product conflict': LACKS_PRODUCTS,
  /** Placement itself avoids a node while its clock is off. */
  'clocks apart': {
    ...LACKS_PRODUCTS,
    whyAgain: (node) => `what it built can't be copied back while the clock of ${node} is off`,
  },
  'unfit build': WORKS_ONLY_THERE,
  /** A bundler has written the real path of the node's tree into a script. */
  'path in bundle': {
    ...WORKS_ONLY_THERE,
    whyAgain: (node) => `what it built on ${node} holds the project's path on that node`,
  },
  /** A result lies below a link that leads out of the project, or beside the project in its view. */
  'written outside': {
    ...WORKS_ONLY_THERE,
    whyAgain: (node) => `what it wrote outside the project stays on ${node}`,
  },
  /** A task such as `make test` has built a program there, and the one here is older. */
  'outdated program': {
    ifChosen: 'second try',
    ifNamed: 'notice',
    acceptedBy: WORKS_ONLY_THERE.acceptedBy,
    bindsChecks: true,
    liesThere: true,
    whyAgain: (node) => `the programs that it built stay on ${node}, and those here are outdated`,
  },

  /** A pass counts more skipped tests than this machine is known to skip. */
  'skipped tests': {
    ifChosen: 'second try',
    ifNamed: 'notice',
    acceptedBy: ['--os'],
    bindsChecks: true,
    whyAgain: (node) => `it skipped more tests on ${node} than it is known to skip here`,
  },

  /** A build has changed a tracked file without its caller's locale, and may have sorted it otherwise. */
  'other locale': {
    ifChosen: 'second try',
    ifNamed: 'notice',
    acceptedBy: [],
    liesThere: true,
    whyAgain: (node) =>
      `it changed a tracked file on ${node}, which lacks your locale (see \`meshwork doctor\`)`,
  },

  /** A batch has written one database or the like on two machines. Its client fails, and no item. */
  'lost update': STANDS,

  /** The result is right, or as right as a run here would make it, or the user has chosen so. */
  'only informs': STANDS,
} as const satisfies Record<string, Effects>;

export type DoubtKind = keyof typeof KINDS_OF_DOUBTS;

export const ORDER_OF_DOUBTS: readonly string[] = Object.keys(KINDS_OF_DOUBTS);

export interface Notice {
  readonly kind: DoubtKind;
  /** If it fails the job, it follows "the command ended with exit 0, but". */
  readonly text: string;
}

export interface Doubt extends Notice {
  /** Another job may have caused it, so it only bars a second try, if its kind does that. */
  readonly mayBeOthers?: true;
}

export const informing = (text: string): Notice => ({ kind: 'only informs', text });

/** Doubts are stored, so a kind may be one of a later release. */
export function effectsOfDoubt(kind: string | undefined): Effects {
  const known: Readonly<Record<string, Effects>> = KINDS_OF_DOUBTS;
  return known[kind ?? ''] ?? STANDS;
}

/** @param isBuild whether products in the tree count as the job's own */
export const amongOtherJobs = (doubts: readonly Doubt[], isBuild: boolean): Doubt[] =>
  doubts.map((doubt) =>
    isBuild && effectsOfDoubt(doubt.kind).isOfProducts ? doubt : { ...doubt, mayBeOthers: true },
  );

export interface DoubtedJob {
  readonly isCheck: boolean;
  /** It is a shell or a server, whose exit code promises nothing. */
  readonly isLive: boolean;
  readonly accepts: readonly Acceptance[];
}
