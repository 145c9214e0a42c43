/** Changes firewalld at once and for good. */
const firewalldLine = (option: string): string =>
  `sudo firewall-cmd ${option} && sudo firewall-cmd ${option} --permanent`;

/** Says how the usual firewalls of Linux let a TCP port in. */
export function openPortAdvice(port: number | string): string {
  const ufw = `sudo ufw allow ${port}/tcp`;
  const firewalld = firewalldLine(`--add-port=${port}/tcp`);
  return `\`${ufw}\` opens the port with ufw, and \`${firewalld}\` with firewalld`;
}

export const OPEN_MDNS_ADVICE = `\`${firewalldLine('--add-service=mdns')}\` lets mDNS in with firewalld. In another firewall, open UDP port 5353`;
