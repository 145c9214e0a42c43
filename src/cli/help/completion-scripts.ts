import fish from './complete.fish' with { type: 'text' };
import bash from './complete.sh' with { type: 'text' };
import zsh from './complete.zsh' with { type: 'text' };

/** The completion script of each shell. The scripts ask `meshwork complete` what may stand at the cursor. */
export const COMPLETION_SCRIPTS: Readonly<Record<string, string>> = { bash, zsh, fish };
