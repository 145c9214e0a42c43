// Copies a manifest of ninja, and puts each step that works on this machine into one small pool. A
// pool is no part of a command, so ninja builds nothing anew when it reads the copy. The syntax is
// that of "Ninja file reference" in ninja's manual.
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ifThere, UNREADABLE } from '../../../platform/files/if-there.ts';

const POOL = 'meshwork_here';
const NESTING_MAX = 32;
/** With this encoding, each byte is written as it was read. */
const BYTES = 'latin1';

/** A comment, or a line with its continuations. */
const LINE = / *#[^\n]*\n?|[^$\n]*(?:\$(?:\r\n|[^])?[^$\n]*)*\n?/g;
const COMMENT = /^ *#/;
const INDENTED = /^ +\S/;
const BINDING = /^ *([\w.-]+) *= *([^]*?)\r?\n?$/;
const DECLARATION = /^(build|rule|pool|include|subninja)(?![\w.-]) *([^]*?)\s*$/;
const RULE_OF_STEP = /^[^$:]*(?:\$[^][^$:]*)*:(?:\s|\$\r?\n)*([\w.-]+)/;
const ESCAPE = /\$(?:\r?\n *|\{([\w.-]+)\}|([\w-]+)|([^]))/g;

type Bindings = ReadonlyMap<string, string>;

/** A line, and the indented lines that follow it. */
interface Statement {
  readonly head: string;
  readonly bindings: string[];
}

interface Scope {
  readonly variables: Map<string, string>;
  readonly rules: Map<string, Bindings>;
}

interface PoolTerms {
  /** The folder in which ninja runs. */
  readonly tree: string;
  /** An empty folder for the copies of the manifest and of all that it includes. */
  readonly folder: string;
  /** How many steps may run at once in ninja's pool for local steps. */
  readonly depth: number;
  /** Whether a command stays out of the pool. */
  readonly isSpread: (command: string) => boolean;
}

/** @returns the copy's path; null if a file can't be read, or if no step is spread */
export function copyWithPool(manifest: string, terms: PoolTerms): string | null {
  const copier = new ManifestCopier(terms);
  const copy = copier.copy(manifest, { variables: new Map(), rules: new Map() }, 0);
  return copier.hasSpreadStep ? copy : null;
}

class ManifestCopier {
  hasSpreadStep = false;
  readonly #terms: PoolTerms;
  readonly #poolDepths = new Map([['console', 1]]);
  #fileCount = 0;

  constructor(terms: PoolTerms) {
    this.#terms = terms;
  }

  copy(file: string, scope: Scope, nesting: number): string | null {
    const { tree, folder, depth } = this.#terms;
    const text = ifThere(() => readFileSync(resolve(tree, file), BYTES), UNREADABLE);
    if (text === null || nesting > NESTING_MAX) return null;

    const copied = statementsOf(text).map((one) => this.#copyStatement(one, scope, nesting));
    if (copied.includes(null)) return null;

    const path = join(folder, `${++this.#fileCount}.ninja`);
    const pool = nesting === 0 ? `pool ${POOL}\n  depth = ${depth}\n` : '';
    writeFileSync(path, pool + copied.join(''), BYTES);
    return path;
  }

  #copyStatement({ head, bindings }: Statement, scope: Scope, nesting: number): string | null {
    const unchanged = head + bindings.join('');
    const expandInScope = (text: string): string =>
      expand(text, (name) => scope.variables.get(name));
    const [, keyword, rest = ''] = DECLARATION.exec(head) ?? [];
    switch (keyword) {
      case 'build':
        return this.#needsPool(rest, bindingsOf(bindings), scope)
          ? `${unchanged}  pool = ${POOL}\n`
          : unchanged;
      case 'include':
      case 'subninja': {
        const inner = keyword === 'include' ? scope : scopeWithin(scope);
        const copy = this.copy(
          Buffer.from(expandInScope(rest), BYTES).toString(),
          inner,
          nesting + 1,
        );
        return copy === null ? null : `${keyword} ${pathWordOf(copy)}\n`;
      }
      case 'rule':
        scope.rules.set(rest, bindingsOf(bindings));
        return unchanged;
      case 'pool':
        this.#poolDepths.set(rest, Number(expandInScope(bindingsOf(bindings).get('depth') ?? '')));
        return unchanged;
      default:
        for (const [name, value] of bindingsOf([head]))
          scope.variables.set(name, expandInScope(value));
        return unchanged;
    }
  }

  #needsPool(paths: string, stepBindings: Bindings, scope: Scope): boolean {
    // `phony` is the one rule that no file declares, and it runs nothing.
    const rule = scope.rules.get(RULE_OF_STEP.exec(paths)?.[1] ?? '');
    if (rule === undefined) return false;

    const valueInScope = (name: string): string | undefined => scope.variables.get(name);
    const valueInStep = (name: string): string => {
      const value = stepBindings.get(name);
      return value === undefined ? (valueInScope(name) ?? '') : expand(value, valueInScope);
    };
    const settingOf = (name: string): string =>
      stepBindings.has(name) ? valueInStep(name) : expand(rule.get(name) ?? '', valueInStep);

    if (this.#terms.isSpread(settingOf('command'))) {
      this.hasSpreadStep = true;
      return false;
    }
    // A depth of 0 is no limit.
    const depthOfItsPool = this.#poolDepths.get(settingOf('pool')) ?? 0;
    return depthOfItsPool === 0 || depthOfItsPool > this.#terms.depth;
  }
}

function statementsOf(text: string): Statement[] {
  const statements: Statement[] = [];
  for (const [line] of text.matchAll(LINE)) {
    if (COMMENT.test(line)) continue;
    const last = statements.at(-1);
    if (last !== undefined && INDENTED.test(line)) last.bindings.push(line);
    else statements.push({ head: line, bindings: [] });
  }
  return statements;
}

const bindingsOf = (lines: readonly string[]): Bindings =>
  new Map(
    lines.flatMap((line) => {
      const [, name, value = ''] = BINDING.exec(line) ?? [];
      return name === undefined ? [] : [[name, value] as const];
    }),
  );

const scopeWithin = ({ variables, rules }: Scope): Scope => ({
  variables: new Map(variables),
  rules: new Map(rules),
});

const expand = (text: string, valueOf: (name: string) => string | undefined): string =>
  text.replaceAll(ESCAPE, (_, braced?: string, bare?: string, escaped?: string) => {
    const name = braced ?? bare;
    return (name === undefined ? escaped : valueOf(name)) ?? '';
  });

const pathWordOf = (path: string): string =>
  Buffer.from(path.replaceAll(/[$ :]/g, '$$$&')).toString(BYTES);
