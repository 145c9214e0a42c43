// Asks cargo for its version and its resolved settings, and refuses those that stand-in.sh would
// override.
import { z } from 'zod';
import { CannotSplit, type TestRunnerCall, type ThisMachine } from '../../test-runner.ts';
import { type CargoArguments, hasOption } from './arguments.ts';

const configSchema = z.object({
  alias: z.object({ t: z.unknown().optional() }).default({}),
  build: z.object({ rustdoc: z.string().optional(), target: z.unknown().optional() }).default({}),
  target: z.record(z.string(), z.object({ runner: z.unknown().optional() })).default({}),
  term: z.object({ quiet: z.boolean().optional() }).default({}),
});
type Config = z.infer<typeof configSchema>;

interface CargoSettings {
  /** What `cargo -vV` prints. */
  readonly version: string;
  readonly isQuiet: boolean;
}

/** @throws CannotSplit if cargo does not answer, or if the stand-in can't be used */
export async function askAndCheckSettings(
  call: TestRunnerCall,
  typed: CargoArguments,
  here: ThisMachine,
): Promise<CargoSettings> {
  const cargo = [...call.program, ...typed.toolchain];
  const overrides = typed.options
    .filter(({ name }) => name === '--config')
    .flatMap(({ words }) => words);
  const [versionAnswer, configAnswer] = await Promise.all([
    here.ask([...cargo, '-vV']),
    // `cargo config` is not stable yet. The variable unlocks it for this one question, which builds
    // nothing.
    here.ask([...cargo, '-Zunstable-options', 'config', 'get', '--format=json', ...overrides], {
      env: { RUSTC_BOOTSTRAP: '1' },
    }),
  ]);
  if (versionAnswer.exitCode !== 0 || configAnswer.exitCode !== 0)
    throw new CannotSplit('cargo does not tell its settings');

  const config = configSchema.parse(JSON.parse(configAnswer.stdout));
  const why = whyNoStandIn(call, typed, config, versionAnswer.stdout);
  if (why !== null) throw new CannotSplit(why);

  const isQuietByDefault = call.env['CARGO_TERM_QUIET'] === 'true' || config.term.quiet === true;
  return {
    version: versionAnswer.stdout,
    isQuiet: isQuietByDefault || hasOption(typed, '-q', '--quiet'),
  };
}

function whyNoStandIn(
  call: TestRunnerCall,
  typed: CargoArguments,
  config: Config,
  version: string,
): string | null {
  const { env } = call;
  if (typed.command === 't' && (env['CARGO_ALIAS_T'] ?? config.alias.t) !== undefined)
    return "`t` is an alias in cargo's settings";
  if ((env['RUSTDOC'] ?? env['CARGO_BUILD_RUSTDOC'] ?? config.build.rustdoc) !== undefined)
    return "cargo's settings name a rustdoc of their own";
  if (hasRunnerSetting(call, config, version))
    return "cargo's settings name a runner for the test programs";
  return null;
}

const asInVariables = (text: string): string => text.toUpperCase().replaceAll(/[-.]/g, '_');

/**
 * Whether a target that the call may build for has a `runner`, which cargo would prefer to the
 * stand-in. If one under a `cfg(…)` applies, cargo refuses the stand-in by itself.
 */
function hasRunnerSetting({ args, env }: TestRunnerCall, config: Config, version: string): boolean {
  const targetsInConfig = Object.keys(config.target).filter(
    (name) => config.target[name]?.runner !== undefined,
  );
  const targetsInVariables = Object.keys(env).flatMap(
    (name) => /^CARGO_TARGET_(.+)_RUNNER$/.exec(name)?.[1] ?? [],
  );
  const targetsWithRunner = [...targetsInConfig, ...targetsInVariables];

  // The call builds for a target that its arguments or settings name, or else for the host's, which
  // is in what `cargo -vV` prints.
  const textsWithTargets = [version, args, config.build.target, env['CARGO_BUILD_TARGET']];
  const searched = asInVariables(JSON.stringify(textsWithTargets));
  return targetsWithRunner.some((target) => searched.includes(asInVariables(target)));
}
