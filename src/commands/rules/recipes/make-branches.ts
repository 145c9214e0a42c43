// Reads in which branches of a makefile's conditionals its rules, their lines and its assignments
// stand. No condition is evaluated, so a variable has several possible values.
import { append, type Variables } from '../../../util/index.ts';
import {
  assignedText,
  ASSIGNMENT,
  definedText,
  LINE_CHARS_MAX,
  MakeVariables,
  RULE,
  VARIABLE,
  withoutCalls,
} from './makefile.ts';

/** Beyond these, the further variables of a text stay unknown. Its program comes first. */
const VERSIONS_MAX = 16;
const VARIABLES_FILLED_MAX = 32;
/** A makefile that nests its conditionals deeper is not judged. */
const NESTING_MAX = 32;
const DIRECTIVE = /^(else\s+)?(ifn?def|ifn?eq|else|endif)(?=[\s(#]|$)/;
const ECHO = /\becho\b ?["']?([\w./-]*)/g;
const IF_UNSET = /^ifndef\s+([\w.-]+)|^ifeq\s*\(\$\(([\w.-]+)\),\s*\)/;
const DEFINITION = /^define\s+([\w.-]+)/;

interface Branch {
  /** One without `else` has an empty last branch. */
  readonly conditional: { branchCount: number };
  readonly index: number;
  /** The variable for whose lack it is taken. */
  readonly unset?: string | undefined;
}

/** The branches around a line, the outermost first. */
export type Place = readonly Branch[];

/** Whether each way through the conditionals passes one of these places. */
export function coverAllWays(places: readonly Place[]): boolean {
  if (places.some((place) => place.length === 0)) return true;

  const conditionals = new Set(places.flatMap(([first]) => first?.conditional ?? []));
  return [...conditionals].some((conditional) => {
    const branches = Array.from({ length: conditional.branchCount }, (): Place[] => []);
    for (const [first, ...inner] of places)
      if (first?.conditional === conditional) branches[first.index]?.push(inner);
    return branches.every(coverAllWays);
  });
}

export interface PlacedRule {
  readonly targets: string;
  readonly prerequisites: string;
  readonly place: Place;
  /** Their places begin within that of the rule. */
  readonly lines: { readonly text: string; readonly place: Place }[];
}

interface PlacedValues {
  readonly texts: readonly string[];
  readonly place: Place;
}

/** `$(shell a && echo b)` may print what it echoes, or nothing unless it has a second way. */
function textsOf(value: string): string[] {
  const text = assignedText(value);
  const isChosenByShell = value.startsWith('$(shell ') && !text.startsWith('$(shell ');
  const echoed = isChosenByShell ? [...value.matchAll(ECHO)].map(([, word = '']) => word) : [];
  if (echoed.length === 0) return [text];
  return [text, ...echoed, ...(/\|\||\belse\b/.test(value) ? [] : [''])];
}

export class BranchedMakefile {
  readonly rules: PlacedRule[] = [];
  /** The places of `$(error …)`, where make gives up. */
  readonly errors: Place[] = [];
  isTooDeep = false;
  /** For each variable, what may set it. One that wins over others comes before them. */
  readonly #assignments = new Map<string, PlacedValues[]>();
  readonly #inherited: MakeVariables;
  readonly #env: Variables;
  #place: Place = [];
  /** A line that begins with a tab belongs to this rule. */
  #latestRule: PlacedRule | null = null;
  #definition: { readonly name: string; readonly lines: string[] } | null = null;

  constructor(lines: readonly string[], env: Variables) {
    this.#env = env;
    this.#inherited = new MakeVariables(env);
    for (const line of lines) this.#readLine(line.slice(0, LINE_CHARS_MAX));
  }

  /** All that a text may expand to. */
  versionsOf(text: string): string[] {
    let versions = [text];
    for (let filled = 0; filled < VARIABLES_FILLED_MAX; filled++) {
      if (!versions.some((version) => version.includes('$'))) break;
      const next = [...new Set(versions.flatMap((version) => this.#withFirstFilled(version)))];
      if (next.length > VERSIONS_MAX || next.some(({ length }) => length > LINE_CHARS_MAX)) break;
      versions = next;
    }
    return versions.map((version) => this.#inherited.expand(version).text);
  }

  #withFirstFilled(written: string): string[] {
    const text = withoutCalls(written);
    const [reference, name] =
      [...text.matchAll(VARIABLE)].find(([, one = '']) => this.#assignments.has(one)) ?? [];
    if (reference === undefined || name === undefined) return [text];
    return this.#valuesOf(name).map((value) => text.replace(reference, () => value));
  }

  #valuesOf(name: string): string[] {
    const values: string[] = [];
    const places: Place[] = [];
    for (const { texts, place } of this.#assignments.get(name) ?? []) {
      values.push(...texts);
      places.push(place);
      if (values.length > VERSIONS_MAX) return ['$(UNKNOWN)'];
      if (coverAllWays(places)) return values;
    }
    return [...values, this.#fromEnvironment(name) ?? ''];
  }

  #fromEnvironment(name: string): string | undefined {
    return Object.hasOwn(this.#env, name) ? this.#env[name] : undefined;
  }

  #readLine(line: string): void {
    const text = line.trim();
    if (this.#definition !== null) return this.#readDefinition(this.#definition, text);

    const rule = this.#latestRule;
    if (rule !== null && line.startsWith('\t')) return this.#addLine(rule, text);

    if (DIRECTIVE.test(text)) return this.#readDirective(text);

    const [, defined] = DEFINITION.exec(text) ?? [];
    const [, name, operator = '', value = ''] = ASSIGNMENT.exec(text) ?? [];
    if (text.startsWith('$(error ')) this.errors.push(this.#place);
    else if (defined !== undefined) this.#definition = { name: defined, lines: [] };
    else if (name !== undefined) this.#assign(name, operator, textsOf(value));
    else this.#readRule(text);
  }

  #readDefinition({ name, lines }: { name: string; lines: string[] }, text: string): void {
    if (!text.startsWith('endef')) return void lines.push(text);
    this.#definition = null;
    this.#assign(name, '', [definedText(lines.join('\n'))]);
  }

  #readDirective(text: string): void {
    const [, afterElse, directive] = DIRECTIVE.exec(text) ?? [];
    const isAfterElse = afterElse !== undefined;
    const outer = this.#place.slice(0, -1);
    const present = this.#place.at(-1);
    if (directive === 'endif') {
      this.#place = outer;
    } else if (present !== undefined && (isAfterElse || directive === 'else')) {
      if (isAfterElse) present.conditional.branchCount += 1;
      this.#place = [...outer, { conditional: present.conditional, index: present.index + 1 }];
    } else if (this.#place.length < NESTING_MAX) {
      const [, undefinedOne, emptyOne] = IF_UNSET.exec(text) ?? [];
      const unset = undefinedOne ?? emptyOne;
      this.#place = [...this.#place, { conditional: { branchCount: 2 }, index: 0, unset }];
    } else {
      this.isTooDeep = true;
    }
  }

  #assign(name: string, operator: string, values: readonly string[]): void {
    this.#latestRule = null;
    // Within `ifndef X`, `X = a` is another spelling of `X ?= a`.
    const isDefault = this.#place.at(-1)?.unset === name;
    const place = isDefault ? this.#place.slice(0, -1) : this.#place;
    const replacesValue = !isDefault && (operator === '' || operator.startsWith(':'));
    if (!replacesValue) {
      const inherited = this.#fromEnvironment(name);
      append(this.#assignments, name, {
        texts: inherited === undefined ? values : [inherited],
        place,
      });
      return;
    }

    // In `CC := ccache $(CC)`, `$(CC)` means the earlier values.
    const itself = `$(${name})`;
    const texts = values.flatMap((value) =>
      value.includes(itself)
        ? this.#valuesOf(name).map((one) =>
            value.replace(itself, () => one).slice(0, LINE_CHARS_MAX),
          )
        : value,
    );
    const earlier = this.#assignments.get(name)?.slice(0, VERSIONS_MAX) ?? [];
    this.#assignments.set(name, [{ texts, place }, ...earlier]);
  }

  #readRule(text: string): void {
    const [, targets, prerequisites = '', firstLine] = RULE.exec(text) ?? [];
    if (targets === undefined) return;

    this.#latestRule = { targets, prerequisites, place: this.#place, lines: [] };
    this.rules.push(this.#latestRule);
    if (firstLine) this.#addLine(this.#latestRule, firstLine);
  }

  #addLine(rule: PlacedRule, text: string): void {
    const place = this.#place.filter((branch) => !rule.place.includes(branch));
    if (text !== '') rule.lines.push({ text, place });
  }
}
