import { describe, expect, it } from 'vitest';
import { formatSshUrl, parseSshDestination, sshFaultOf } from '../../../src/platform/ssh.ts';

describe('where ssh connects to', () => {
  it.each([
    ['box', 'box', 0, 'ssh://box'],
    ['ada@build_1.example', 'ada@build_1.example', 0, 'ssh://ada@build_1.example'],
    ['::1', '::1', 0, 'ssh://[::1]'],
    ['ssh://box', 'box', 0, 'ssh://box'],
    ['ssh://ada@box:2222/', 'ada@box', 2222, 'ssh://ada@box:2222'],
    ['ssh://ada@[fe80::1%eth0]:22', 'ada@fe80::1%eth0', 22, 'ssh://ada@[fe80::1%eth0]:22'],
  ])('the destination %s of ssh is understood', (text, host, port, url) => {
    expect(parseSshDestination(text)).toEqual({ ok: true, value: { host, port } });
    expect(formatSshUrl({ host, port })).toBe(url);
    expect(parseSshDestination(url)).toEqual({ ok: true, value: { host, port } });
  });

  it.each([
    '',
    '-oProxyCommand=true',
    'ada@-oProxyCommand=true',
    '-l@box',
    'a b',
    'box\n',
    '\u0007box',
    'box\u202e',
    'a;b',
    '$(id)',
    'ssh://',
    'ssh://-oX',
    'ssh://box:70000',
    'ssh://box/path',
    'ssh://[box]',
    '@box',
    'ada@',
    'x'.repeat(300),
  ])('as a destination of ssh, %j is refused', (text) => {
    expect(parseSshDestination(text)).toMatchObject({
      ok: false,
      error: expect.stringContaining('[USER@]HOST') as string,
    });
  });
});

it.each([
  ['ada@box: Permission denied (publickey).', 'refused_login'],
  ['Received disconnect from ::1: 2: Too many authentication failures', 'refused_login'],
  ['No ED25519 host key is known for box and you have requested strict checking.', 'host_unknown'],
  ['Host key verification failed.', 'host_unknown'],
  ['ssh: Could not resolve hostname box: Name or service not known', 'unreachable'],
  ['ssh: connect to host box port 22: Connection refused', 'unreachable'],
  ['bash: line 1: meshwork: command not found', 'other'],
])('the failure %j of ssh counts as %s', (said, fault) => {
  expect(sshFaultOf(said)).toBe(fault);
});
