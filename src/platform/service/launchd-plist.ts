// Writes the property list that describes the daemon's service to macOS's launchd.
import type { ServiceCommand, ServiceScope } from './service-host.ts';

type Value = string | number | boolean | readonly string[] | { readonly [key: string]: Value };

const escaped = (text: string): string => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

function xmlOf(value: Value, indent: string): string {
  if (typeof value === 'string') return `${indent}<string>${escaped(value)}</string>\n`;
  if (typeof value === 'number') return `${indent}<integer>${value}</integer>\n`;
  if (typeof value === 'boolean') return `${indent}<${value}/>\n`;
  const inner = `${indent}  `;
  if (Array.isArray(value)) {
    const items = value.map((item: string) => xmlOf(item, inner)).join('');
    return `${indent}<array>\n${items}${indent}</array>\n`;
  }
  const entries = Object.entries(value).map(
    ([key, part]) => `${inner}<key>${escaped(key)}</key>\n${xmlOf(part, inner)}`,
  );
  return `${indent}<dict>\n${entries.join('')}${indent}</dict>\n`;
}

export function launchdPlist({ words, env }: ServiceCommand, scope: ServiceScope, label: string): string {
  const job: Value = {
    Label: label,
    ProgramArguments: words,
    EnvironmentVariables: env,
    WorkingDirectory: '/',
    RunAtLoad: true,
    KeepAlive: { SuccessfulExit: false },
    // The runner, which owns the jobs, must outlive a restart of the daemon.
    AbandonProcessGroup: true,
    ExitTimeOut: 30,
    // Any other type has less processor time and slower disks than a program of the user.
    ProcessType: 'Interactive',
    // Only in the session of the screen is the login keychain open, which code signing needs.
    ...(scope === 'user' ? { LimitLoadToSessionType: 'Aqua' } : {}),
  };
  return `<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<!-- Written by \`meshwork service install\`, and again at upgrades. -->
<plist version="1.0">
${xmlOf(job, '')}</plist>
`;
}
