import { quote } from '../argument-bytes.ts';
import type { Adding } from './install-steps.ts';
import { linkKey, type SshSession } from './ssh-session.ts';

/** A script that removes a key from a file. The other keys stay even if the disk is full. */
export const withoutKey = (key: string, file: string): string =>
  `umask 077; awk -v key=${quote(key)} 'index($0, key) == 0' ${file} > ${file}.new && mv ${file}.new ${file} || { rm -f ${file}.new; exit 1; }`;

/** For `meshwork add --link-key`: lets this node's ssh key log in at the machine, but only to run `meshwork link`. */
export async function allowLinkKey(ssh: SshSession, { sshKey, say, undo }: Adding): Promise<void> {
  const key = await linkKey(sshKey);
  const line = `restrict,command="~/.local/bin/meshwork link" ${key}`;
  const file = '~/.ssh/authorized_keys';
  // A key that an earlier `add` put there is not removed if this one fails.
  if ((await ssh.run(`grep -qF ${quote(key)} ${file}`)).code === 0) return;
  undo.push({ what: `the key in ${file}`, act: () => ssh.must('removing the key', withoutKey(key, file)) });
  // If the last line has no newline, the new key would become a part of it.
  const end = `[ -z "$(tail -c 1 ${file} 2>/dev/null)" ] || echo >> ${file}`;
  const add = `printf '%s\\n' ${quote(line)} >> ${file}`;
  await ssh.must('allowing the key', `umask 077; mkdir -p ~/.ssh; ${end}; ${add}`);
  say(`allowed this node's key to link, and nothing else, in ${file}`);
}
