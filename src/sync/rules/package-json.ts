/** Scripts that package managers run when they install. */
const INSTALL_SCRIPT = /^(?:pre|post)?(?:install|prepare|prepublish|dependencies)$/;
/** An install script that runs other scripts of the package. */
const RUNS_SCRIPTS = /\b(?:npm|pnpm|yarn|bun|run-[sp]|node --run)\b/;

/** The part of a package.json that affects an install: all but the scripts it does not run. Bad JSON stays whole. */
export function installPartOf(text: string): string {
  try {
    const { scripts, ...rest } = JSON.parse(text) as { readonly scripts?: Readonly<Record<string, unknown>> };
    const all = Object.entries(scripts ?? {});
    const run = all.filter(([name]) => INSTALL_SCRIPT.test(name));
    const needsOthers = run.some(([, line]) => RUNS_SCRIPTS.test(String(line)));
    return JSON.stringify([rest, needsOthers ? all : run]);
  } catch {
    return text;
  }
}
