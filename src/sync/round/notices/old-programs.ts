// Where each machine keeps its own build, either may run an old program without anybody noticing.
// This compares the programs that both have, once a command has ended.
import { largestOf } from '../../../util/index.ts';
import { isWritten } from '../../rules/round/left-there.ts';
import { outdatedPrograms, programsOfBoth } from '../../rules/round/named-builds.ts';
import { filesOf, timeOf } from '../../rules/round/path-states.ts';
import type { OlderPrograms, RoundJob } from '../../thread/origin-interface.ts';
import { machineCodeAmong } from '../contents/machine-code-there.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import { timesOf } from '../steps/named-build.ts';
import type { Outputs } from '../steps/out-files.ts';
import { namesOfPaths, pluralize } from './report.ts';
import { BUILDS_NAMED_MAX } from './ways-home.ts';

/** A failed try runs here again, so what it has found there does not count. */
const hasResult = ({ stage, isFailedTry }: RoundJob): boolean =>
  stage === 'done' && isFailedTry !== true;

/** The programs here that are outdated after a command that compiles. */
export async function findOutdatedHere(
  round: Round,
  situation: Situation,
  outputs: Outputs,
): Promise<string[]> {
  const { states } = situation;
  const jobs = situation.jobs.filter((job) => hasResult(job) && job.namesOs !== true);
  if (jobs[0] === undefined) return [];

  const times = timesOf(round, situation, jobs[0]);
  const programs = programsOfBoth(states).filter((path) => !outputs.isTaken(path));
  const hasCompiled =
    jobs.some(({ programUse }) => programUse === 'compiles') ||
    filesOf(states.there, programs).some(({ path, entry }) => isWritten(path, entry, times.start));
  if (!hasCompiled || programs.length === 0) return [];

  const outdated = filesOf(states.here, outdatedPrograms(states, programs, times));
  return [...(await machineCodeAmong(round.store.endpoint, outdated))];
}

export async function findOlderThere(
  round: Round,
  situation: Situation,
): Promise<OlderPrograms | undefined> {
  const { states, jobs } = situation;
  const test = jobs.find((job) => hasResult(job) && job.programUse === 'tests');
  if (test === undefined) return undefined;

  const { skewUs, madeHereUs } = timesOf(round, situation, test);
  const older = programsOfBoth(states).filter(
    (path) => timeOf(states.there.get(path)) - skewUs < madeHereUs(path),
  );
  const programs = [...(await machineCodeAmong(round.store.endpoint, filesOf(states.here, older)))];
  if (programs.length === 0) return undefined;

  const notice =
    `${namesOfPaths(programs, BUILDS_NAMED_MAX)} ${pluralize(programs, 'is', 'are')} older on ` +
    `${round.request.nodeName} than here. If the tests use ${pluralize(programs, 'it', 'one')}, ` +
    'they have passed on an old build: run them with --local, or list them in ' +
    '`[classes] bound` of .meshwork.toml';
  return { notice, builtHereUs: largestOf(programs.map(madeHereUs)) };
}
