/**
 * Entry point of the mDNS thread. It keeps errors of the library and floods of forged names away
 * from the daemon.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { assert, MS_PER_SECOND } from '../../util/index.ts';
import { DatagramGate } from './datagram-gate.ts';
import { HintFilter } from './hint-filter.ts';
import { InterfacePresence } from './interface-presence.ts';
import { isLoopback, listInterfaces, type LanInterface } from './interfaces.ts';
import { QuerySchedule } from './query-schedule.ts';
import { MESSAGE_CHARS_MAX, type FromThread, type ToThread } from './worker-messages.ts';
import type { Announcement } from './discovery-interface.ts';

/**
 * Time between two checks of the interfaces and due queries. It is random, so that nodes don't ask
 * all at once.
 */
const CHECK_MS_MIN = 10 * MS_PER_SECOND;
const CHECK_MS_MAX = 30 * MS_PER_SECOND;
const REFRESH_MS = 500;
const NOTICE_EVERY_MS = 60 * MS_PER_SECOND;

assert(parentPort !== null, 'this file runs as a thread of the daemon');
const messagePort = parentPort;
const post = (message: FromThread): void => messagePort.postMessage(message);
// The announcement needs no validation, since the daemon and this thread come from the same build.
const announcement = workerData as Announcement;
const { nodeId, onlyHost } = announcement;
let filter = new HintFilter(performance.now());
const gate = new DatagramGate(nodeId, performance.now(), (source) =>
  lans.some(({ addresses }) => addresses.includes(source)),
);
/** The mDNS socket of each network interface. This map and the next use its `key`. */
const presences = new Map<string, InterfacePresence>();
const schedules = new Map<string, QuerySchedule>();
let lans: readonly LanInterface[] = [];
let checkTimer: NodeJS.Timeout | undefined;
let refreshTimer: NodeJS.Timeout | undefined;
let reportedState = '';
let droppedPackets = 0;
let lastNoticeMs = Number.NEGATIVE_INFINITY;

/**
 * Reopens all sockets after a short delay, once for several calls: an interface may change and yet
 * keep its name.
 */
function refresh(): void {
  refreshTimer ??= setTimeout(() => {
    refreshTimer = undefined;
    schedules.clear();
    updateInterfaces(() => true);
  }, REFRESH_MS);
}

function query(): void {
  filter = new HintFilter(performance.now());
  for (const presence of presences.values()) presence.queryOnce();
}

function stop(): void {
  clearTimeout(checkTimer);
  clearTimeout(refreshTimer);
  void Promise.all(
    [...presences.values()].map((presence) => presence.close({ saysGoodbye: true })),
  ).finally(() => process.exit(0));
}

/**
 * Checks for changed interfaces and sends the queries that are due, then schedules its own next
 * run.
 */
function checkRegularly(): void {
  updateInterfaces((presence) => presence.isStale());
  for (const presence of presences.values()) presence.queryIfDue();
  reportDropped();
  checkTimer = setTimeout(
    checkRegularly,
    CHECK_MS_MIN + Math.random() * (CHECK_MS_MAX - CHECK_MS_MIN),
  );
}

/** Announces this node on new interfaces, and no longer on those that are gone. */
function updateInterfaces(needsNewSocket: (presence: InterfacePresence) => boolean): void {
  lans = listInterfaces();
  const presentKeys = new Set(lans.map(({ key }) => key));
  for (const [key, presence] of presences) {
    if (presentKeys.has(key) && !needsNewSocket(presence)) continue;
    presences.delete(key);
    void presence.close({ saysGoodbye: false });
  }
  for (const key of schedules.keys()) if (!presentKeys.has(key)) schedules.delete(key);

  for (const lan of lans) if (!presences.has(lan.key)) presences.set(lan.key, openPresence(lan));
  reportState();
}

function openPresence(lan: LanInterface): InterfacePresence {
  const schedule = schedules.get(lan.key) ?? new QuerySchedule();
  schedules.set(lan.key, schedule);
  return new InterfacePresence({
    lan,
    schedule,
    announcement,
    advertised: lan.addresses.filter((address) => onlyHost === null || address === onlyHost),
    gate,
    isForeignSource: (source) =>
      !lan.contains(source) && lans.some((other) => other.contains(source)),
    onAnswer: (answer) => {
      for (const hint of filter.offer(answer, performance.now())) post({ t: 'hint', ...hint });
    },
    onGoodbye: (names) => {
      for (const id of names) if (filter.forget(id)) post({ t: 'gone', claimedId: id });
    },
    onExcess: () => {
      droppedPackets += 1;
      reportDropped();
    },
    onChange: reportState,
  });
}

/**
 * Reports `running` if any interface works, else a failure once none is still being opened. Repeats
 * neither.
 */
function reportState(): void {
  const states = [...presences.values()].map((presence) => presence.state());
  const isUp = states.some(({ kind }) => kind === 'up');
  if (!isUp && states.some(({ kind }) => kind === 'opening')) return;

  const reasons = states.flatMap((state) => (state.kind === 'failed' ? state.message : []));
  const why = reasons.join('; ') || 'no network interface with an IPv4 address is up';
  const isNoRoute = [...presences.values()].some((presence) => presence.isNoRoute);
  const isBlocked = states.some((one) => one.kind === 'failed' && one.isBlocked === true);
  const state: FromThread = isUp
    ? { t: 'running' }
    : { t: 'failed', message: why.slice(0, MESSAGE_CHARS_MAX), isNoRoute, isBlocked };

  if (JSON.stringify(state) !== reportedState) post(state);
  reportedState = JSON.stringify(state);
}

function reportDropped(): void {
  if (droppedPackets === 0 || performance.now() - lastNoticeMs < NOTICE_EVERY_MS) return;
  lastNoticeMs = performance.now();
  post({ t: 'notice', text: `too many or too large mDNS packets: ${droppedPackets} dropped` });
  droppedPackets = 0;
}

const handlers = { ping: () => post({ t: 'pong' }), refresh, query, stop };
messagePort.on('message', ({ t }: ToThread) => handlers[t]());
if (onlyHost !== null && isLoopback(onlyHost))
  post({ t: 'notice', text: `not announced: nobody else can reach ${onlyHost}` });
checkRegularly();
