// Parts with pauses are under way at the same time, and so are the two builds of `--beside`. Only
// the one whose turn it is may work, so nothing but idle daemons runs beside what is timed.
import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { CLI_PATH } from '../loopback-mesh.mjs';

/** Settles once all turns that were asked for so far are over. */
let lastTurn = Promise.resolve();
let endTurn;

async function awaitTurn() {
  const earlier = lastTurn;
  let end;
  lastTurn = new Promise((resolve) => (end = resolve));
  await earlier;
  endTurn = end;
}

/** Runs a part. It has the machine to itself, except while it calls `pause`. */
export async function takingTurns(work) {
  await awaitTurn();
  try {
    return await work();
  } finally {
    endTurn();
  }
}

/** Waits as a user would. Other parts work meanwhile, so the pause can be longer than `ms`. */
export async function pause(ms) {
  console.error(`… pausing for ${Math.round(ms / 1000)} s`);
  endTurn();
  await delay(ms);
  await awaitTurn();
}

const builds = new AsyncLocalStorage({
  defaultValue: { cliPath: CLI_PATH, buildCount: 1, isOther: false },
});

/**
 * The build of meshwork that the calling part measures, how many builds take turns, and whether
 * it `isOther`: the one that `--beside` names.
 */
export const measuredBuild = () => builds.getStore();

/**
 * Runs a part once for each build. The runs take turns wherever they call `handOver` or `pause`.
 * @returns the result of each
 */
export async function withEachBuild(cliPaths, work) {
  const runs = cliPaths.map((cliPath, at) =>
    builds.run({ cliPath, buildCount: cliPaths.length, isOther: at > 0 }, () => takingTurns(work)),
  );
  // If one fails, the next part must still wait for the other.
  await Promise.allSettled(runs);
  return Promise.all(runs);
}

/** Called after a sample, it lets the other build take the same one. */
export async function handOver() {
  if (measuredBuild().buildCount === 1) return;
  endTurn();
  await awaitTurn();
}
