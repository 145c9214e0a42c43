// Parts with pauses are under way at the same time. Only the one whose turn it is may work, so
// nothing but idle daemons runs beside what is timed.
import { setTimeout as delay } from 'node:timers/promises';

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
