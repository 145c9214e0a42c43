// Measures the four figures that meshwork promises. The other parts of the bench only report what they find.
import { setTimeout as delay } from 'node:timers/promises';
import { PEER, spawned } from './bench-api.mjs';
import { batchOf, BATCH_ROUNDS } from './bench-batch.mjs';
import { ms, perSecond, table } from './bench-report.mjs';
import { inTurns, MIB, proportionalMib } from './bench-stats.mjs';
import { CLI_PATH } from './loopback-mesh.mjs';

const IDLE_MIB_MAX = 120;
const RUN_SHARE_OF_SSH_MAX = 0.5;
const MAP_TIMES_SSH_MIN = 2;
const GBIT_MIB = 1e9 / 8 / MIB;

const IDLE_MS = 10_000;
const PROGRAM_STARTS = 20;
const STREAM_MIB = 512;
const STREAM_ROUNDS = 3;

/** @param isMet null if there was nothing to compare with */
const verdict = (isMet) => (isMet === null ? 'not compared' : isMet ? 'met' : '**missed**');

/**
 * @param options.groups the pids of each node, none of which has run a job yet
 * @param options.ssh a started LocalSsh, or null
 */
export async function targetsSection({ folder, env, groups, ssh, step, scale }) {
  // Outside of any project, since ssh sends no files either.
  const onPeer = (line) => spawned(process.execPath, [CLI_PATH, 'run', '--on', PEER, '--', line], env, folder);

  step(`idling for ${IDLE_MS / 1000} s`);
  await delay(IDLE_MS);
  const idleMib = Math.max(...groups.map(proportionalMib));

  step('meshwork run');
  const freshSsh = ssh === null ? [] : [() => spawned('ssh', ssh.fresh('true'))];
  const [run, fresh] = await inTurns(PROGRAM_STARTS, 2, [() => onPeer('true'), ...freshSsh]);

  const { count, mapIn, parallelOf, noParallel } = await batchOf({ folder, env, step, scale });
  const bySsh = ssh === null || noParallel !== null ? [] : [parallelOf(['--quote', 'ssh', ...ssh.mastered('true {}')])];
  const [map, parallel] = await inTurns(BATCH_ROUNDS, 0, [mapIn(folder), ...bySsh]);

  step('stdout');
  const streamMib = Math.ceil(STREAM_MIB * scale);
  const stream = async () => {
    const bytes = await onPeer(`head -c ${streamMib * MIB} /dev/zero`);
    if (bytes !== streamMib * MIB) throw new Error(`${bytes} bytes of ${streamMib} MiB arrived`);
  };
  const [streamed] = await inTurns(STREAM_ROUNDS, 0, [stream]);
  const rate = streamMib / (streamed.p50 / 1000);

  const rows = [
    [
      'memory of an idle daemon and runner, PSS, largest of 3 nodes',
      `${idleMib.toFixed(0)} MiB`,
      `at most ${IDLE_MIB_MAX} MiB`,
      verdict(idleMib <= IDLE_MIB_MAX),
    ],
    [
      '`meshwork run --on PEER -- true`',
      ms(run.p50),
      `less than half of a fresh \`ssh HOST true\` (${fresh ? ms(fresh.p50) : 'there is no ssh'})`,
      verdict(fresh ? run.p50 < RUN_SHARE_OF_SSH_MAX * fresh.p50 : null),
    ],
    [
      `\`map\` of ${count} × \`true\` on one peer`,
      perSecond(count, map.p50),
      `twice GNU parallel over ssh with ControlMaster (${parallel ? perSecond(count, parallel.p50) : (noParallel ?? 'there is no ssh')})`,
      verdict(parallel ? MAP_TIMES_SSH_MIN * map.p50 <= parallel.p50 : null),
    ],
    [
      `stdout of ${streamMib} MiB from a peer`,
      `${rate.toFixed(0)} MiB/s`,
      `1 Gbit/s (${GBIT_MIB.toFixed(0)} MiB/s)`,
      verdict(rate >= GBIT_MIB),
    ],
  ];
  const how = `Whole programs, medians of ${PROGRAM_STARTS} starts, ${BATCH_ROUNDS} batches and ${STREAM_ROUNDS} streams. \`npm run bench -- --only targets\` measures these alone.`;
  return { lines: ['## Targets', '', how, '', ...table(['what', 'measured', 'target', 'verdict'], rows), ''] };
}
