import type { Command, CommanderError } from 'commander';

/** People follow a suggestion without thinking, so nothing is suggested that is hard to undo or skips a question. */
const NEVER_SUGGESTED: ReadonlySet<string> = new Set(
  `revoke leave down cancel stop undo apply rm uninstall close promote
  --purge --force --remove --clean --yes`.split(/\s+/),
);

const isHarmless = (word: string): boolean => !NEVER_SUGGESTED.has(word);

/** Says what is wrong with a command line, and what may have been meant. */
export function usageFault({ code, message }: CommanderError, command: Command | undefined): string {
  const parts = command?.commands.map((part) => part.name()) ?? [];
  if (code === 'commander.excessArguments' && parts.length > 0) {
    return parts.every(isHarmless)
      ? `\`${command?.name()}\` is followed by ${parts.join(', ')} or nothing`
      : `\`${command?.name()}\` does not know the words that follow it`;
  }
  if (code === 'commander.excessArguments' && command?.name() === 'rename')
    return '`rename` takes only the new name: run it on the machine that is to get it';
  const [, fault = message, similar] = /^([^]*)\n\(Did you mean (?:one of )?(.*)\?\)$/.exec(message) ?? [];
  const meant = similar?.split(', ').filter(isHarmless) ?? [];
  return `${fault.replaceAll(/^error: |\.$/g, '')}${meant.length === 0 ? '' : ` (Did you mean ${meant.join(' or ')}?)`}`;
}
