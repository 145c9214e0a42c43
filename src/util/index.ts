// Small pure helpers.
//
// Code that any subject may use, and that knows none of them: ids (`ids.ts`), the error of expected
// failures (`errors.ts`), results, units, escaping for terminals and shells, seeded random numbers,
// and collections with a bound. Nothing here uses Node.js, a clock, I/O or a package, so the pure
// rules of every subject may import it, and even the shortest command can afford to load all of it.
// A helper that only one subject needs belongs to that subject.

export * from './assert.ts';
export * from './byte-text.ts';
export * from './errors.ts';
export * from './escape.ts';
export * from './firewall-advice.ts';
export * from './head-and-tail.ts';
export * from './ids.ts';
export * from './json.ts';
export * from './keyed-queue.ts';
export * from './lists.ts';
export * from './log.ts';
export * from './median.ts';
export * from './meshwork-command.ts';
export * from './option-words.ts';
export * from './package-stores.ts';
export * from './path-pattern.ts';
export * from './paths.ts';
export * from './platform-alias.ts';
export * from './random.ts';
export * from './recent-map.ts';
export * from './result.ts';
export * from './shell-start.ts';
export * from './shell-text.ts';
export * from './terminal-modes.ts';
export * from './text.ts';
export * from './token-bucket.ts';
export * from './ulimits.ts';
export * from './units.ts';
export * from './version.ts';
export * from './word-lists.ts';
