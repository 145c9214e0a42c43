// Checks the package as npm would serve it, by publint.
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';

const { messages, pkg } = await publint({ strict: true, level: 'warning' });
// publint knows only a first line with /usr/bin/env, and dist/cli.js begins with #!/bin/sh.
const faults = messages.filter(({ code }) => code !== 'BIN_FILE_NOT_EXECUTABLE');
for (const fault of faults) console.error(formatMessage(fault, pkg));
process.exitCode = faults.length === 0 ? 0 : 1;
