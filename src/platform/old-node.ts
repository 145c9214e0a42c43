// meshwork is installed and tested on Node.js 26. But a project may pin an older version, as by nvm
// or mise, which then starts each `meshwork` that is typed there. So the build also runs on 22.

/** As in src/cli/run/exit-code.ts, which this file does not import so that it stays small. */
const EXIT_MESHWORK = 125;

/** Ends this process with a message, unless it has the functions of Node.js 22.3. */
export function refuseOldNode(): void {
  if ('withResolvers' in Promise && 'getBuiltinModule' in process) return;

  const remedy = 'Install 26 or newer. A project may pin any version from 22.3 on';
  console.error(
    `meshwork: Node.js ${process.versions.node} is too old; nothing was done. ${remedy}`,
  );
  process.exit(EXIT_MESHWORK);
}
