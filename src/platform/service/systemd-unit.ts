// Writes the unit file that describes the daemon's service to systemd.
import type { ServiceCommand, ServiceScope } from './service-host.ts';

/** Words that mean nothing to systemd but themselves. */
const PLAIN = /^[A-Za-z0-9_@:,./=+-]+$/;

const escaped = (text: string): string => text.replaceAll('%', '%%');
/** See "Quoting" in systemd.syntax(7). */
const quoted = (text: string): string =>
  PLAIN.test(text) ? text : `"${escaped(text).replaceAll('\\', '\\\\').replaceAll('"', '\\"')}"`;
/** Only in a command line `$` begins a variable. */
const word = (text: string): string => quoted(text).replaceAll('$', '$$$$');

export function systemdUnit({ words, env, home }: ServiceCommand, scope: ServiceScope, name: string): string {
  const isSystem = scope === 'system';
  const edit = isSystem ? `systemctl edit ${name}` : `systemctl --user edit ${name}`;
  return `# Written by \`meshwork service install\`, and again at upgrades. \`${edit}\` keeps changes of yours apart from it.
[Unit]
Description=meshwork node in ${escaped(home)}
${isSystem ? 'Wants=network-online.target\nAfter=network-online.target\n' : ''}# An address that the node listens on may come late. A node that can never start is given up after some minutes.
StartLimitIntervalSec=300
StartLimitBurst=50

[Service]
Type=exec
ExecStart=${words.map(word).join(' ')}
${Object.entries(env)
  .map(([key, value]) => `Environment=${quoted(`${key}=${value}`)}\n`)
  .join('')}${isSystem ? 'User=root\n' : ''}WorkingDirectory=/
Restart=on-failure
RestartSec=2
# Jobs belong to a companion process that outlives a restart of the daemon. When the service is stopped, the daemon ends both.
KillMode=process
TimeoutStopSec=30
# Each job gets a control group of its own. One that takes too much memory does not end the node, nor do many processes.
Delegate=yes
OOMPolicy=continue
TasksMax=infinity

[Install]
WantedBy=${isSystem ? 'multi-user.target' : 'default.target'}
`;
}
