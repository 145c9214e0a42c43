import { ANY_MANAGER } from '../../commands/rules/shell/package-scripts.ts';

/** Scripts that package managers run when they install. */
const INSTALL_SCRIPT = /^(?:pre|post)?(?:install|prepare|prepublish|dependencies)$/;
/** Matches an install script that may run other scripts of the package. */
const RUNS_SCRIPTS = new RegExp(String.raw`\b(?:${ANY_MANAGER}|run-[sp]|node --run)\b`);

/**
 * Drops from a package.json the scripts that no install runs, so that editing them causes none. Bad
 * JSON is kept.
 */
export function withOnlyInstallScripts(text: string): string {
  try {
    const { scripts, ...rest } = JSON.parse(text) as {
      readonly scripts?: Readonly<Record<string, unknown>>;
    };
    const all = Object.entries(scripts ?? {});
    const installScripts = all.filter(([name]) => INSTALL_SCRIPT.test(name));
    const needsOthers = installScripts.some(([, line]) => RUNS_SCRIPTS.test(String(line)));
    return JSON.stringify([rest, needsOthers ? all : installScripts]);
  } catch {
    return text;
  }
}
