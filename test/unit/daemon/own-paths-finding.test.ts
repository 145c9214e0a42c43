import { expect, it } from 'vitest';
import { noViewsFinding } from '../../../src/daemon/doctor/commands.ts';

it('`doctor` names AppArmor where it forbids views, with a remedy that outlasts a reboot', async () => {
  const key = 'kernel.apparmor_restrict_unprivileged_userns';
  const { found, remedy } = await noViewsFinding('unshare: Operation not permitted', (name) =>
    name === key ? '1' : undefined,
  );
  expect(found).toContain('AppArmor');
  expect(remedy).toContain(`echo ${key}=0 | sudo tee -a /etc/sysctl.d/`);
});

it.runIf(process.platform === 'linux')(
  "`doctor` advises util-linux where unshare is BusyBox's",
  async () => {
    const { remedy } = await noViewsFinding(
      "unshare: unrecognized option '--map-current-user'",
      () => undefined,
    );
    expect(remedy).toMatch(/^sudo .* util-linux$/);
  },
);
