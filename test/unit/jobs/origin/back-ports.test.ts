// Which of this machine's ports a job's node may reach after the origin's daemon has restarted.
import { expect, it, onTestFinished } from 'vitest';
import { OriginPorts } from '../../../../src/ports/origin-ports.ts';
import { Tunnels } from '../../../../src/ports/tunnels.ts';
import { homeAt } from '../../../../src/settings/home-paths.ts';
import { silentLogger as log } from '../../../../src/util/log.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { BETA, OriginRig, specOf } from './origin-rig.ts';

const folder = temporaryFolders();
const DATABASE = 5432;
const CACHE = 6379;
const PHRASE = 'leads its localhost back to this machine';
const LEADS_BACK = { differs: [PHRASE], tunnel_phrase: PHRASE };

/** A daemon that finds these servers of the user's for each of its jobs. */
function daemonWith(servers: number[], journal: MemoryJournalFile, home: string) {
  const ports = new OriginPorts(new Tunnels({ log, link: () => null, admit: () => null }), log);
  onTestFinished(() => ports.stop());
  const rig = new OriginRig(journal, {
    context: { ports: { back: servers, required: false } },
    services: {
      home: homeAt(home),
      ports: { origin: ports, held: () => [], servers: {} as never },
    },
  });
  const admitted = (): number[] =>
    [DATABASE, CACHE].filter((port) => ports.admit({ node: BETA, port }) !== null);
  return { rig, admitted };
}

interface Restart {
  readonly serversBefore: number[];
  readonly serversAfter: number[];
  readonly nodeLeadsBack?: boolean;
}

async function admittedAfter(restart: Restart): Promise<number[]> {
  const { serversBefore, serversAfter, nodeLeadsBack = true } = restart;
  const journal = new MemoryJournalFile();
  const home = folder();
  const { rig } = daemonWith(serversBefore, journal, home);
  const { job } = rig.service.submit(specOf({ durable: true }), rig.front().streams, () => null);
  await rig.run(job, nodeLeadsBack ? LEADS_BACK : {});
  journal.crash();

  const next = daemonWith(serversAfter, journal, home);
  next.rig.service.restore();
  await next.rig.settle();
  expect(next.rig.count('job.attach')).toBe(1);
  return next.admitted();
}

it('a restart opens no way back for a job whose node led none back at its start', async () => {
  const restart = { serversBefore: [DATABASE], serversAfter: [DATABASE], nodeLeadsBack: false };
  expect(await admittedAfter(restart)).toEqual([]);
});

it("a restart opens no way back to a server that came up after the job's start", async () => {
  const restart = { serversBefore: [DATABASE], serversAfter: [DATABASE, CACHE] };
  expect(await admittedAfter(restart)).toEqual([DATABASE]);
});

it('a way back outlasts a restart during which its server is down', async () => {
  expect(await admittedAfter({ serversBefore: [DATABASE], serversAfter: [] })).toEqual([DATABASE]);
});
