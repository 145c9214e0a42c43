// `doctor`'s check of which nodes can compile for a spread build. None has to, so it finds no
// fault.
import { basename } from 'node:path';
import { escapeControls, MS_PER_SECOND } from '../../util/index.ts';
import { waitUpTo } from '../../platform/pause.ts';
import type { ApiClient } from '../../client/api-client.ts';
import {
  type Comparison,
  compareCompiler,
  compileJobOf,
  type Compiler,
  identifyHere,
  installCommandFor,
  NO_CLUSTERS,
} from '../../split/builds/compilers/compilers.ts';
import { findInPath } from '../../split/variables.ts';
import type { NodeReport } from '../../client/types.ts';
import type { Check } from '../../protocol/doctor.ts';
import { sharesJobs } from '../../client/nodes.ts';
import { advice, checkOf, type Finding, pass } from './check.ts';

const NAME = 'builds';
const COMPILERS: readonly string[] = ['gcc', 'clang'];
const ANSWER_MS_MAX = 10 * MS_PER_SECOND;

/** A machine without a compiler, or without another node in reach, gets no line. */
export async function buildChecks(api: ApiClient): Promise<Check[]> {
  const { nodes, local_node: ownId } = await api.call('status', {});
  const others = nodes.filter((node) => sharesJobs(node) && node.id !== ownId);
  const programs = COMPILERS.flatMap((name) => findInPath(name, process.env) ?? []);
  if (others.length === 0 || programs.length === 0) return [];

  const compilers = (await Promise.all(programs.map(identifyHere))).filter((one) => one !== null);
  if (compilers.length === 0) return [];
  return Promise.all(
    others.map(async (node) => checkOf(node, await findingOf(api, node, compilers))),
  );
}

async function findingOf(
  api: ApiClient,
  node: NodeReport,
  compilers: readonly Compiler[],
): Promise<Finding> {
  const spec = compileJobOf(node, { submitter: 'doctor' }, ['true']);
  const { candidates } = await api.call('explain', { spec });
  if (candidates[0]?.cluster_job_cpus !== undefined) return pass(NAME, NO_CLUSTERS);

  const compare = async (compiler: Compiler): Promise<Comparison> => {
    const asked = compareCompiler(api, node, { submitter: 'doctor' }, compiler);
    await waitUpTo(asked, ANSWER_MS_MAX);
    // Of two settled values the first wins, so this is the answer if it has come by now.
    return Promise.race<Comparison>([asked, { kind: 'unfit', text: 'has not answered in time' }]);
  };
  const answers = await Promise.all(compilers.map(compare));
  if (answers.some(({ kind }) => kind === 'no distcc')) {
    const remedy = `on ${node.name}: ${installCommandFor(node.os)}`;
    return advice(NAME, "can't compile for this machine, since it lacks distcc", remedy);
  }
  const same = answers.flatMap((one) => (one.kind === 'same' ? basename(one.compiler.path) : []));
  const causes = answers.flatMap((one) => (one.kind === 'unfit' ? `it ${one.text}` : []));
  const summary =
    same.length === 0
      ? "can't compile for this machine"
      : `can compile for this machine with distcc and ${same.join(' or ')}`;
  return pass(NAME, escapeControls([summary, ...new Set(causes)].join('; ')));
}
