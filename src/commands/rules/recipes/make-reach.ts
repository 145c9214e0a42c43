// Finds the rules that make may use for its goals, and the variables that it may expand. The answer
// may hold too much but never too little, since it only serves to leave out the rest.
import { byNames, wordsIn } from '../../../util/index.ts';
import { DEPENDENCY_LIST, type Makefile, type Rule } from './makefile.ts';
import { isExact, mayBeSame, PossibleNames, stemOf, withStem } from './possible-names.ts';
import { splitOutside } from './references.ts';

const COMPARISONS_MAX = 50_000;
const PATH_CHARS_MAX = 1024;
const DEFAULT_GOAL = '.DEFAULT_GOAL';
const SPECIAL = /^\.[A-Z_]+$/;

export interface Reach {
  readonly mayUse: (rule: Rule) => boolean;
  readonly mayExpand: (variable: string) => boolean;
}

const EVERYTHING: Reach = { mayUse: () => true, mayExpand: () => true };

/** One target of a rule. */
interface Head {
  readonly rule: Rule;
  readonly target: string;
  /** The target, or the middle part of a static pattern rule. It gives the stem. */
  readonly pattern: string;
  readonly prerequisites: readonly string[];
}

/** With these, make finds files in other folders, or needs files that no rule names. */
const CHANGES_SEARCH = /^(?:VPATH|\.EXTRA_PREREQS)$/;
const OWN_NAME = 'Makefile';
const HEADER = /\.(?:h|hh|hpp|hxx|inc)$/;

/** @param goals those of the command, or else the default one */
export function reachOf(makefile: Makefile, goals: readonly string[]): Reach {
  const names = new PossibleNames(makefile);
  const included = makefile.includedLists.flatMap((list) => names.of(list));
  if (!isFullyKnown(makefile, goals, included)) return EVERYTHING;

  const rules = [...new Set([...makefile.rules.values()].flat())];
  const heads = rules.flatMap((rule) => headsOf(rule, names));
  const hasDefaultGoal = makefile.goals.length === 0 && makefile.variables.values.has(DEFAULT_GOAL);
  const asked = names.of(hasDefaultGoal ? `$(${DEFAULT_GOAL})` : goals.join(' '));
  // A compiler's list of dependencies may name any header.
  const headers = included.some((name) => DEPENDENCY_LIST.test(name))
    ? heads.flatMap(({ target }) => (HEADER.test(target) ? withStem(target, null) : []))
    : [];

  const used = rulesFor([...asked, ...headers], [OWN_NAME, ...included], heads);
  const expanded = used && variablesFor(makefile, used);
  if (used === null || expanded === null) return EVERYTHING;
  return { mayUse: (rule) => used.has(rule), mayExpand: (variable) => expanded.has(variable) };
}

/** Whether the text shows all rules and all uses of variables, and which goal is the default. */
function isFullyKnown(
  { isGenerated, hasUnreadLine, isTooDeep, assignments, rules, goals: ofCommand }: Makefile,
  [goal = '']: readonly string[],
  included: readonly string[],
): boolean {
  if (isGenerated || hasUnreadLine || isTooDeep) return false;
  if (assignments.some(({ name }) => CHANGES_SEARCH.test(name))) return false;
  if (included.some((name) => !DEPENDENCY_LIST.test(name) && (!isExact(name) || rules.has(name))))
    return false;

  const [first] = rules.get(goal) ?? [];
  return ofCommand.length > 0 || (first?.place?.length === 0 && !setsVariable(first));
}

const hasRecipe = ({ lines }: Rule): boolean => lines.some(({ place }) => place !== null);

const headTextOf = ({ written }: Rule): string => `${written.targets}:${written.prerequisites}`;

/** `test: FLAGS = -v` only looks like a rule. */
export const setsVariable = (rule: Rule): boolean => splitOutside(headTextOf(rule), '=').length > 1;

/** `.c.o` is the old spelling of `%.o: %.c`, and `.c` of `%: %.c`. `.DEFAULT` fits any name, too. */
const SUFFIX_RULE = /^(\.\w+)(\.\w+)?$/;

function headsOf(rule: Rule, names: PossibleNames): Head[] {
  if (rule.place === null || (setsVariable(rule) && !hasRecipe(rule))) return [];

  const [targets = '', ...rest] = splitOutside(headTextOf(rule), ':');
  const prerequisites = names.of(rest.pop() ?? '');
  const patterns = names.of(rest.join(' '));
  return names.of(targets).flatMap((target) => {
    const heads = (patterns.length > 0 ? patterns : [target]).map((pattern) => ({
      rule,
      target,
      pattern,
      prerequisites,
    }));
    const [, from, to = ''] = SUFFIX_RULE.exec(target) ?? [];
    if (from === undefined || !hasRecipe(rule)) return heads;
    return [...heads, { rule, target: `%${to}`, pattern: `%${to}`, prerequisites: [`%${from}`] }];
  });
}

/** @param remade the makefiles, which make brings up to date before any goal */
function rulesFor(
  goals: readonly string[],
  remade: readonly string[],
  allHeads: readonly Head[],
): ReadonlySet<Rule> | null {
  // The special targets, such as `.PHONY`, only say something about their prerequisites.
  const heads = allHeads.filter(({ target, rule }) => hasRecipe(rule) || !SPECIAL.test(target));
  const byTarget = Map.groupBy(heads, ({ target }) => target);
  const inexact = heads.filter(({ target }) => !isExact(target));
  const phony = new Set(
    allHeads.flatMap(({ target, prerequisites }) => (target === '.PHONY' ? prerequisites : [])),
  );

  const used = new Set<Rule>();
  let comparisonsLeft = COMPARISONS_MAX;
  // The loop also reaches the names that it adds.
  const wanted = new Set([...goals, ...remade]);
  for (const name of wanted) {
    const own = byTarget.get(name) ?? [];
    const candidates = isExact(name) ? [...own, ...inexact] : heads;
    for (const head of candidates) {
      const needed = prerequisitesFor(name, head);
      comparisonsLeft -= 1 + (needed?.length ?? 0);
      if (comparisonsLeft < 0 || name.length > PATH_CHARS_MAX) return null;
      if (needed !== null) used.add(head.rule);
      for (const one of needed ?? []) wanted.add(one);
    }

    const isSettled = phony.has(name) || own.some(({ rule }) => hasRecipe(rule));
    if (remade.includes(name) || (isSettled && isExact(name))) continue;
    for (const source of builtInSourcesOf(name)) wanted.add(source);
  }
  return used;
}

const FOLDER = /^[^%]*\//;

/** What a rule needs to make a name. Null if it can't make it. */
function prerequisitesFor(name: string, head: Head): readonly string[] | null {
  const { target, pattern, prerequisites } = head;
  if (!target.includes('%')) {
    if (!mayBeSame(target, name)) return null;
    return prerequisites.map((one) => withStem(one, stemOf(pattern, name)));
  }

  // A pattern without a folder is for the files of all folders.
  const hasFolder = target.includes('/');
  const [folder = ''] = FOLDER.exec(hasFolder ? target : name) ?? [];
  const isShared = !hasFolder || (name.startsWith(folder) && !folder.includes('*'));
  const inFolder = (path: string): string =>
    isShared && path.startsWith(folder) ? path.slice(folder.length) : path;
  if (!mayFit(inFolder(target), inFolder(name))) return null;

  // With its stem, `%: %.in` would lead to ever longer names.
  if (target === '%') return prerequisites.map((one) => withStem(one, null));
  const stem = stemOf(inFolder(target), inFolder(name));
  const start = hasFolder ? '' : folder;
  return prerequisites.map((one) => (one.includes('%') ? start + withStem(one, stem) : one));
}

/**
 * A pattern such as `fuzz_%` is not for `*.c`. A file `fuzz_a.c` would fit, but a makefile that
 * took its own sources for such goals would not work.
 */
const mayFit = (pattern: string, name: string): boolean =>
  mayBeSame(pattern, name) && !(/^[\w-]+%$/.test(pattern) && /^\*[^/]*\.\w+$/.test(name));

/** For each ending, those of the files from which make's own rules make it. */
const BUILT_IN_SOURCES = byNames({
  '.o': wordsIn('.c .cc .cpp .C .m .s .S .f .F .r .p'),
  '.c': wordsIn('.y .l .w'),
  '.dvi .info': wordsIn('.tex .texi .texinfo'),
  '.cc .cpp .C .m .s .S .f .F .r .p .y .l .w .h .a .sh .tex .texi .texinfo': [],
});

/** A name with another ending may be a program. */
function builtInSourcesOf(name: string): string[] {
  const [ending = ''] = /\.\w+$/.exec(name) ?? [];
  const sources = BUILT_IN_SOURCES.get(ending);
  if (sources === undefined) return [`${name}.o`, `${name}.sh`];
  return sources.map((source) => name.slice(0, -ending.length) + source);
}

/** The variables that make or its built-in rules expand. Those with a dot are such as `LINK.o`. */
const OF_MAKE =
  /\.|^(?:SHELL|MAKE.*|GNUMAKEFLAGS|AR|AS|CC|CPP|CXX|FC|LEX|OBJC|PC|RM|TEX.*|YACC|LDLIBS|LOADLIBES|OUTPUT_OPTION|TARGET_.*|(?:AR|AS|C|CPP|CXX|F|L|LD|OBJC|P|R|Y)FLAGS)$/;
/** The name in a reference, and a `$` if its rest is computed. Or else the one letter of `$A`. */
const MENTION = /\$[({](?:(?:call|value)\s+)?([\w.-]*)(?=(\$?))|\$(\w)/g;
const MAKES_TEXT = /\$[({](?:eval|guile)\s/;

/** Null if make may evaluate a text, which could hold any rule. */
function variablesFor(makefile: Makefile, used: ReadonlySet<Rule>): ReadonlySet<string> | null {
  const { assignments, variables, eagerTexts, eagerVariables, rules } = makefile;
  const byName = Map.groupBy(assignments, ({ name }) => name);
  const exportsAll = rules.has('.EXPORT_ALL_VARIABLES');
  const isAlwaysExpanded = (name: string): boolean =>
    exportsAll || eagerVariables.has(name) || variables.exported.has(name) || OF_MAKE.test(name);

  // The loop also reaches the texts that it adds.
  const recipes = [...used].flatMap(({ lines }) => lines.map(({ text }) => text));
  const texts = new Set([...eagerTexts, ...recipes]);
  const unexpanded = new Set(byName.keys());
  const expand = (name: string): void => {
    if (unexpanded.delete(name)) for (const { value } of byName.get(name) ?? []) texts.add(value);
  };

  for (const name of unexpanded) if (isAlwaysExpanded(name)) expand(name);
  for (const text of texts) {
    if (MAKES_TEXT.test(text)) return null;
    for (const [, start = '', computed, letter] of text.matchAll(MENTION)) {
      if (!computed) expand(letter ?? start);
      else for (const name of unexpanded) if (name.startsWith(start)) expand(name);
    }
  }
  return new Set(byName.keys()).difference(unexpanded);
}
