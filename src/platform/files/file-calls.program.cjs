// The spare process of file-calls.ts, which puts its function `perform` before this text.
const fs = require('node:fs');

/** An exit would wait for blocked threads. */
const killSelf = () => process.kill(process.pid, 'SIGKILL');

process.on('disconnect', killSelf);
process.on('error', killSelf);
process.on('message', ({ id, operation, args }) =>
  perform(fs, operation, args).then(
    (value) => process.send({ id, value }),
    (error) => process.send({ id, fault: { ...error, message: error.message } }),
  ),
);
