// A node that has passed a line is trusted with its parts. But a new test may need a program, a
// package or a server that no earlier one did, and the output then mostly says so.
import type { Outcome } from '../../../protocol/jobs/jobs.ts';

/** So much of a chunk's last line is searched again with the next chunk, since a message may lie across both. */
const OVERLAP_CHARS = 64;
/** A shell ends with these codes if it can't start a program. */
const NOT_STARTED_CODES: readonly number[] = [126, 127];
/** Python and Rust report a missing program as they do a missing file, so that counts, too. */
const MISSING_PROGRAM =
  /command not found|(?:sh|\d): \S+: not found|\bENOENT\b|no such file or directory|executable (?:file not found|doesn't exist)/i;
const REFUSED_CONNECTION =
  /ECONNREFUSED|connection ?refused|(?:can ?not|can't|could not|couldn't|failed to) connect/i;
/**
 * A name with a dot means that its package was found, as when a test was written before its code.
 * `python -m` prints the name without quotes. Neither a warning nor `importorskip` fails a test.
 */
const MISSING_PYTHON_MODULE =
  /(?<!could not import '[\w.]+': )No module named(?<!(?:Warning: |WARNING|INFO|DEBUG).{0,512}) '?\w+['\s]/;
/** Ends Python's "cannot import name" if the module is an installed one, which may be too old. */
const OLDER_PYTHON_PACKAGE = /\/(?:site|dist)-packages\/[\w/]+\.py\)/;
/**
 * The words of Node.js, jest and vitest. A path, or an alias that begins with `@/`, `~` or `#`, names
 * a file of the project, which may not be written yet.
 */
const MISSING_NODE_PACKAGE =
  /(?:Cannot find (?:module|package) '|Failed to (?:load url |resolve import "))@?\w/;
/** The words of ld.so and of Apple's dyld. Some packages always warn of a library that they can spare. */
const MISSING_LIBRARY =
  /(?:cannot open shared object file|Library not loaded: |' \(no such file[,)])(?<!Warning: .{0,512})/;
/** Only pytest's own complaint of an unknown option has this line, and not that of a tested parser. */
const MISSING_PYTEST_PLUGIN = /^ {2}inifile: /m;
const MISSING_FIXTURE = /fixture '\w+' not found/;

const OTHER_SIGNS = [MISSING_PROGRAM, REFUSED_CONNECTION, MISSING_LIBRARY, MISSING_PYTEST_PLUGIN];
/** A test that is written before its module or fixture prints these, too. */
const SIGNS_OF_MODULES = [
  MISSING_PYTHON_MODULE,
  OLDER_PYTHON_PACKAGE,
  MISSING_FIXTURE,
  MISSING_NODE_PACKAGE,
];

/** Pytest shortens the lines of its summary, and behind `tail` nothing else may name the module. */
const SUMMARY_OF_MISSING_MODULE = / - ModuleN/;
const NAMED_MODULE = /No module named '[\w.]+'/;

export class SignsOfLack {
  #lastOutput = '';
  #hasOtherSign = false;
  #hasSignOfModule = false;
  #hasSummaryOfModule = false;
  #hasNamedModule = false;

  /** @param chunk the next piece of the attempt's output */
  read(chunk: string): void {
    if (this.#hasOtherSign) return;
    const text = this.#lastOutput + chunk;
    this.#lastOutput = text.slice(text.lastIndexOf('\n') + 1).slice(-OVERLAP_CHARS);
    this.#hasOtherSign = OTHER_SIGNS.some((sign) => sign.test(text));
    this.#hasSignOfModule ||= SIGNS_OF_MODULES.some((sign) => sign.test(text));
    this.#hasSummaryOfModule ||= SUMMARY_OF_MISSING_MODULE.test(text);
    this.#hasNamedModule ||= NAMED_MODULE.test(text);
  }

  get areOnlyOfModules(): boolean {
    const mayHideModule = this.#hasSummaryOfModule && !this.#hasNamedModule;
    return !this.#hasOtherSign && (this.#hasSignOfModule || mayHideModule);
  }

  /** Whether the tests have run and failed, and nothing suggests that their node is the cause. */
  isPlainFailure(outcome: Outcome): boolean {
    const mayHaveSigns = this.#hasOtherSign || this.areOnlyOfModules;
    if (outcome.kind !== 'exited' || mayHaveSigns) return false;
    return outcome.code !== 0 && !NOT_STARTED_CODES.includes(outcome.code);
  }
}
