/** Says how the usual firewalls of Linux let a TCP port in, at once and for good. */
export function openPortAdvice(port: number | string): string {
  const ufw = `sudo ufw allow ${port}/tcp`;
  const firewalld = `sudo firewall-cmd --add-port=${port}/tcp`;
  return `\`${ufw}\` opens the port with ufw, and \`${firewalld} && ${firewalld} --permanent\` with firewalld`;
}
