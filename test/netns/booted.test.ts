/**
 * The README, followed on two machines that really boot. Tower kills what a login leaves behind, as
 * some systems do. It is one story, so each step goes on from the one before.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findBootableSystem, outputOf } from '../fixtures/booted-machine.ts';
import {
  BootedPair,
  doctorOf,
  makeNextBuild,
  onTower,
  PAUSE,
  typeUntilPause,
  untilLoggedOut,
} from '../fixtures/booted-pair.ts';
import { CLI } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';

const SYSTEM = findBootableSystem();

const TOWER = {
  files: { 'etc/systemd/logind.conf.d/kill.conf': '[Login]\nKillUserProcesses=yes\n' },
  variables: { JAVA_HOME: '/opt/java' },
};

describe.runIf(SYSTEM !== null)('two machines that boot', () => {
  const step = stepsInOrder();
  let pair: BootedPair;

  beforeAll(async () => {
    pair = new BootedPair(SYSTEM ?? '', TOWER);
    await pair.boot();
  });
  afterAll(() => pair.remove());

  describe('install, `add` and `service install`', () => {
    const added = step(async () => {
      const { desk, tower } = pair;
      await pair.install(CLI);
      await outputOf(desk.type('meshwork up && git init -q app && echo "from desk" >app/note'));
      const add = await desk.type('meshwork add ada@tower');
      await untilLoggedOut(tower);

      const install = await tower.type('meshwork service install');
      await untilLoggedOut(tower);
      await pair.untilTowerIs('linked');
      const job = await desk.type(`${onTower('(cat note; hostname) >answer')} && cat answer`);
      return { add, install, job, checks: await doctorOf(desk) };
    });

    it('`add` installs and pairs a machine that has only Node.js', async () => {
      expect((await added()).add).toMatchObject({ code: 0 });
    });

    it('`service install` lets the node start at boot, without root', async () => {
      const { install } = await added();
      expect(install).toMatchObject({ code: 0, stdout: expect.stringContaining('at boot') });
    });

    it('a job runs on tower after the logout there, and its file comes home', async () => {
      expect((await added()).job).toMatchObject({ code: 0, stdout: 'from desk\ntower\n' });
    });

    it('`doctor` finds no fault in the new mesh', async () => {
      expect((await added()).checks.filter(({ ok }) => !ok)).toEqual([]);
    });
  });

  describe('a reboot', () => {
    const rebooted = step(async () => {
      await pair.rebootTower();
      await pair.untilTowerIs('linked');
      return pair.desk.type(onTower('hostname'));
    });

    it('tower takes jobs after a reboot, although nobody has logged in', async () => {
      expect(await rebooted()).toMatchObject({ code: 0, stdout: 'tower\n' });
    });
  });

  describe('`upgrade`', () => {
    const upgraded = step(async () => {
      const { desk, tower } = pair;
      await pair.install(makeNextBuild());
      await outputOf(desk.type('meshwork restart'));
      await pair.untilTowerIs('linked');

      const job = await typeUntilPause(desk, onTower(`${PAUSE} && echo survived`));
      const upgrade = await desk.type('meshwork upgrade --json');
      const service = await tower.type('meshwork service status --json');
      return { upgrade, service, job: await job.finish() };
    });

    it('`upgrade` brings a new build to a node that the service runs', async () => {
      const { nodes } = JSON.parse((await upgraded()).upgrade.stdout) as { nodes: unknown };
      expect(nodes).toMatchObject([{ name: 'tower', outcome: 'upgraded' }]);
    });

    it('the service runs the daemon after an upgrade', async () => {
      const status: unknown = JSON.parse((await upgraded()).service.stdout);
      expect(status).toMatchObject({ running: true, runs_this_program: true });
    });

    it('a job outlives the upgrade of its node', async () => {
      expect((await upgraded()).job).toMatchObject({ code: 0, stdout: 'waiting\nsurvived\n' });
    });
  });

  describe('`uninstall`', () => {
    const uninstalled = step(async () => {
      const { tower } = pair;
      const uninstall = await tower.type('meshwork uninstall --yes');
      await untilLoggedOut(tower);
      const files = await outputOf(tower.asRoot('find /home /tmp /var/tmp -iname "*meshwork*"'));
      const units = await outputOf(tower.type('systemctl --user list-units --all --no-legend'));
      return { uninstall, files, units };
    });

    it('`uninstall` succeeds on a node that the service runs', async () => {
      expect((await uninstalled()).uninstall).toMatchObject({ code: 0 });
    });

    it('`uninstall` leaves no file of meshwork on the machine', async () => {
      expect((await uninstalled()).files).toBe('');
    });

    it('`uninstall` leaves no unit of meshwork in systemd', async () => {
      expect((await uninstalled()).units).not.toContain('meshwork');
    });
  });
});
