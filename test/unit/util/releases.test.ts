import { expect, it } from 'vitest';
import { olderNodeReport } from '../../../src/util/releases.ts';
import { VERSION } from '../../../src/util/version.ts';

const OLDER = { name: 'hpc', version: '1.3.0-rc.1', protocol: 7 };

it('the advice for an older node is `upgrade`', () => {
  expect(olderNodeReport(OLDER)?.remedy).toBe('meshwork upgrade hpc');
});

it('the advice for an older cluster, which refuses `upgrade` by default, is to install there', () => {
  expect(olderNodeReport({ ...OLDER, is_cluster: true })).toMatchObject({
    advice: `Install ${VERSION} there and run \`meshwork restart\``,
    remedy: 'on hpc: meshwork restart',
  });
});
