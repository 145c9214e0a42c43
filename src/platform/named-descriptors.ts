// This file is part of dist/cli.js, so it has to work from Node.js 18 on.

/** The ways to name a descriptor: `/dev/fd/3`, `/proc/self/fd/3`, `<&3`, `>&3` and `read -u 3`. */
const NAMED_FD =
  /(?:\/dev\/fd\/|\/proc\/self\/fd\/|[<>]&\s*|\bread\s+(?:-\w+\s+)*-\w*u\s*)(\d{1,4})(?![\w.])/g;

/** The descriptors above 2 that a command line names, whether they are open or not. */
export function namedDescriptors(line: string): number[] {
  const named = new Set(Array.from(line.matchAll(NAMED_FD), ([, fd]) => Number(fd)));
  return [...named].filter((fd) => fd > 2);
}
