/**
 * The README, followed on two machines that really boot. Tower kills what a login leaves behind, as
 * some systems do. It is one story, so each step goes on from the one before.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MS_PER_SECOND } from '../../src/util/index.ts';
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
import { lacks } from '../fixtures/needs.ts';
import { CLI } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { WAIT_MS_MAX } from '../fixtures/until.ts';

const SYSTEM = findBootableSystem();
const CAN_BE_DESKTOP = SYSTEM !== null && !lacks('a kernel with power management');

const TOWER = {
  files: { 'etc/systemd/logind.conf.d/kill.conf': '[Login]\nKillUserProcesses=yes\n' },
  variables: { JAVA_HOME: '/opt/java' },
};

/** A file shows whether a job has the group, since in a view `id` can't tell its name. */
const JOIN_GROUP = `
  groupadd docker
  install -m 640 -g docker /dev/null /run/for-docker
  usermod -aG docker ada`;

/** logind takes plain files for the kernel's means to sleep, so nothing can really fall asleep. */
const BECOME_DESKTOP = `
  mount -t tmpfs -o mode=755 tmpfs /sys/power
  echo freeze mem >/sys/power/state
  echo s2idle >/sys/power/mem_sleep
  systemd-run --unit display-manager sleep infinity`;

/** As a Debian that was installed with "SSH server" alone, and has never had a service. */
const BECOME_MINIMAL_SERVER = `
  loginctl disable-linger ada
  systemctl stop polkit
  dpkg --remove --force-depends polkitd
  systemctl daemon-reload
  systemctl reload dbus`;

/** A node takes the lock a moment after a job has begun. */
const AWAIT_LOCK = `timeout ${WAIT_MS_MAX / MS_PER_SECOND} sh -c '
  until systemd-inhibit --list | grep meshwork; do sleep 0.5; done'`;

const PRINT_CONTROL_GROUP = 'grep ^0:: /proc/self/cgroup';
const GROUP_IN_SERVICE = /\/meshwork\.service\/meshwork-\w+\/\S+/;

describe.runIf(SYSTEM !== null)('two machines that boot', () => {
  const step = stepsInOrder();
  let pair: BootedPair;

  beforeAll(async () => {
    pair = new BootedPair(SYSTEM ?? '', TOWER);
    await pair.boot();
  });
  afterAll(() => pair.remove());

  describe('install and `add --service`', () => {
    const added = step(async () => {
      const { desk, tower } = pair;
      await pair.install(CLI);
      await outputOf(desk.type('meshwork up && git init -q app && echo "from desk" >app/note'));
      const add = await desk.type('meshwork add --service ada@tower');
      await untilLoggedOut(tower);
      await pair.untilTowerIs('linked');
      return {
        add,
        job: await desk.type(`${onTower('(cat note; hostname) >answer')} && cat answer`),
        controlGroup: await desk.type(onTower(PRINT_CONTROL_GROUP)),
        javaHome: await desk.type(onTower('printenv JAVA_HOME')),
        userManager: await desk.type(onTower('systemctl --user is-active meshwork')),
        faults: (await doctorOf(desk)).filter(({ ok }) => !ok),
      };
    });

    it('`add --service` lets a machine that has only Node.js start its node at boot', async () => {
      const { add } = await added();
      expect(add.code).toBe(0);
      expect(add.stdout + add.stderr).toContain('starts it at boot');
    });

    it('a job runs on tower after the login of `add` has ended, and its file comes home', async () => {
      expect((await added()).job).toMatchObject({ code: 0, stdout: 'from desk\ntower\n' });
    });

    it('after `add --service`, a job has a control group of its own in the service', async () => {
      expect((await added()).controlGroup.stdout).toMatch(GROUP_IN_SERVICE);
    });

    it('a job has the variables of /etc/environment', async () => {
      expect((await added()).javaHome.stdout).toBe(`${TOWER.variables.JAVA_HOME}\n`);
    });

    it('`systemctl --user` works in a job', async () => {
      expect((await added()).userManager).toMatchObject({ code: 0, stdout: 'active\n' });
    });

    it('`doctor` finds no fault in the new mesh', async () => {
      expect((await added()).faults).toEqual([]);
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

  describe('a group that the account gets later', () => {
    const joined = step(async () => {
      await outputOf(pair.tower.asRoot(JOIN_GROUP));
      const doctor = await pair.followDoctor('groups');
      return { doctor, job: await pair.desk.type(onTower('cat /run/for-docker')) };
    });

    it('`doctor` names a group that the account has and its jobs lack', async () => {
      const { before } = (await joined()).doctor;
      expect(before).toMatchObject({ ok: false, found: expect.stringContaining('docker') });
    });

    it('a job can read a file of the new group after the remedy of `doctor`', async () => {
      expect((await joined()).job).toMatchObject({ code: 0 });
    });

    it('`doctor` is silent on groups after its remedy', async () => {
      expect((await joined()).doctor.after).toBeUndefined();
    });
  });

  describe('a desktop with nobody at its screen', () => {
    const allowed = step(async () => {
      // The steps after this one make it even where its tests are skipped.
      if (!CAN_BE_DESKTOP) return null;
      const { desk, tower } = pair;
      await outputOf(tower.asRoot(BECOME_DESKTOP));
      const doctor = await pair.followDoctor('sleep');
      const job = await typeUntilPause(desk, onTower(PAUSE));
      const locks = await tower.asRoot(AWAIT_LOCK);
      await outputOf(job.finish());
      return { doctor, locks };
    });

    it.runIf(CAN_BE_DESKTOP)(
      '`doctor` says that polkit refuses the lock against sleep',
      async () => {
        const found = expect.stringContaining('may fall asleep');
        expect((await allowed())?.doctor.before).toMatchObject({ ok: false, found });
      },
    );

    it.runIf(CAN_BE_DESKTOP)(
      'a job keeps the machine awake after the remedy of `doctor`',
      async () => {
        expect((await allowed())?.locks.stdout).toMatch(/meshwork .* sleep:idle .* block/);
      },
    );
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

  describe('a minimal server, which has no polkit and so refuses lingering', () => {
    const addedAlone = step(async () => {
      const { desk, tower } = pair;
      await outputOf(tower.asRoot(BECOME_MINIMAL_SERVER));
      const add = await desk.type('meshwork add ada@tower');
      await untilLoggedOut(tower);
      return add;
    });

    const installedInLogin = step(async () => {
      const { desk, tower } = pair;
      const login = await typeUntilPause(
        tower,
        `meshwork up && meshwork service install && ${PAUSE}`,
      );
      await pair.untilTowerIs('linked');
      const doctor = await pair.followDoctor('service');

      const job = await typeUntilPause(desk, onTower(`${PAUSE} && ${PRINT_CONTROL_GROUP}`));
      await outputOf(login.finish());
      await untilLoggedOut(tower);
      return { doctor, job: await job.finish() };
    });

    const rebooted = step(async () => {
      await pair.rebootTower();
      await pair.untilTowerIs('linked');
      return pair.desk.type(onTower('hostname'));
    });

    it('`add` alone says that the node ends with the login, and names `--service`', async () => {
      const stdout = expect.stringMatching(/ends with the login.*add --service ada@tower/);
      expect(await addedAlone()).toMatchObject({ code: 0, stdout });
    });

    it('`doctor` says that a service without lingering survives no logout or reboot', async () => {
      const { before } = (await installedInLogin()).doctor;
      expect(before).toMatchObject({ ok: false, found: expect.stringMatching(/logout.*reboot/) });
    });

    it('`doctor` finds the service well after its remedy', async () => {
      expect((await installedInLogin()).doctor.after).toMatchObject({ ok: true, remedy: null });
    });

    it('a job outlives the login in which `up` and `service install` were typed', async () => {
      expect((await installedInLogin()).job).toMatchObject({ code: 0 });
    });

    it('after `service install`, a job has a control group of its own in the service', async () => {
      expect((await installedInLogin()).job.stdout).toMatch(GROUP_IN_SERVICE);
    });

    it('the server takes jobs after the remedy of `doctor` and a reboot', async () => {
      expect(await rebooted()).toMatchObject({ code: 0, stdout: 'tower\n' });
    });
  });
});
