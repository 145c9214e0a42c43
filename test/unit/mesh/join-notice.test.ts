import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/util/ids.ts';
import { joinNotice, type JoinNoticeOptions } from '../../../src/mesh/join-notice.ts';

const LAPTOP = 'laptopid' as NodeId;
const options: JoinNoticeOptions = {
  roles: ['submit', 'run'],
  others: [
    { node: 'deskid' as NodeId, name: 'desk', roles: ['admin', 'submit', 'run'] },
    { node: LAPTOP, name: 'laptop', roles: ['submit'] },
    { node: 'mute' as NodeId, name: 'mute', roles: ['run'] },
  ],
  exec: { accept: 'members', mode: 'shell', allow: [] },
  slots: 'auto',
  account: 'ann',
};
const said = (exec: Partial<JoinNoticeOptions['exec']>): string =>
  joinNotice({ ...options, exec: { ...options.exec, ...exec } });

describe('what join says about who may run what', () => {
  test('`join` says that every member that may submit can run any command, and where to read how to limit that', () => {
    expect(said({})).toBe(
      'desk, laptop and every later member can now run anything here as user ann. To limit that, see docs/security.md',
    );
  });

  test.each([
    [['admin'], /^desk and later members that exec\.accept names \(admin\) can now run/],
    [[LAPTOP], /^laptop and later members/],
    [['elsewhere'], /^later members that/],
  ])('exec.accept = %j narrows whom `join` names', (accept, text) => {
    expect(said({ accept })).toMatch(text);
  });

  test('`join` says which commands may run under exec.mode commands', () => {
    const allowed = said({ mode: 'commands', allow: ['make'] });
    expect(allowed).toMatch(/can now run the commands that exec\.allow names here/);
    expect(said({ mode: 'commands', allow: [] })).toMatch(
      /^nobody may run commands here yet: .*exec\.allow names none$/,
    );
  });

  test.each<{ why: string; closed: Partial<JoinNoticeOptions> }>([
    { why: 'it lacks the role', closed: { roles: ['submit'] } },
    { why: 'it has no slots', closed: { slots: 0 } },
    { why: 'it accepts nobody', closed: { exec: { ...options.exec, accept: 'none' } } },
    { why: 'exec.mode is off', closed: { exec: { ...options.exec, mode: 'off' } } },
  ])('`join` says that a node only submits if $why', ({ closed }) => {
    expect(joinNotice({ ...options, ...closed })).toBe(
      'nobody may run commands here; this node only submits',
    );
  });
});
