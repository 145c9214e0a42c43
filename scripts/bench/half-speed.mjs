// Halves the speed of a host's jobs and programs by stopping them in turns. A busy loop would slow
// the machine's other core, too.
import { readdirSync, readFileSync } from 'node:fs';
import { check } from './programs.mjs';

const TURN_MS = 50;

/** A process may end at any moment. */
function unlessGone(act) {
  try {
    return act();
  } catch (error) {
    if (error.code !== 'ENOENT' && error.code !== 'ESRCH') throw error;
    return '';
  }
}

function runnerOf(home) {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  const wordsOf = (pid) =>
    unlessGone(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
  const runner = pids.find((pid) => wordsOf(pid).includes(`${home}/runner.sock`));
  check(runner !== undefined, `no runner of ${home} was found`);
  return runner;
}

/**
 * @param host of a testbed
 * @returns a function that gives the node its full speed again
 */
export function halveSpeed(host) {
  const runner = runnerOf(host.env.MESHWORK_HOME);
  // Each command is a child of the runner. It leads a process group, as each program of the host does.
  const commands = () =>
    unlessGone(() => readFileSync(`/proc/${runner}/task/${runner}/children`, 'utf8'));
  const signalAll = (signal) => {
    for (const pid of [...commands().split(' ').filter(Boolean), ...host.pids()])
      unlessGone(() => process.kill(-Number(pid), signal));
  };
  let areStopped = false;
  const timer = setInterval(() => {
    areStopped = !areStopped;
    signalAll(areStopped ? 'SIGSTOP' : 'SIGCONT');
  }, TURN_MS);
  return () => {
    clearInterval(timer);
    signalAll('SIGCONT');
  };
}
