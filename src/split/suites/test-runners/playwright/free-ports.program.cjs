// Runs on another node before a part of Playwright Test: node free-ports.program.cjs UNFIT URL...
// Playwright may take whatever listens at the address of a `webServer` for the project's own
// server, and test that. So if one of these addresses of this machine is in use, the reason goes to
// the file UNFIT, and the exit code is 1.
'use strict';
const { writeFileSync } = require('node:fs');
const { connect } = require('node:net');

const THIS_MACHINE = /^(?:localhost|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\])$/;
const USUAL_PORTS = { 'http:': 80, 'https:': 443 };

const [unfitFile, ...urls] = process.argv.slice(2);
for (const { protocol, hostname, port, host } of urls.map((url) => new URL(url))) {
  if (!THIS_MACHINE.test(hostname)) continue;
  const socket = connect(Number(port || USUAL_PORTS[protocol]), hostname.replaceAll(/[[\]]/g, ''));
  socket.on('connect', () => {
    writeFileSync(
      unfitFile,
      `another program listens there at ${host}, the address of the webServer`,
    );
    process.exit(1);
  });
  // A refused connection is the answer that was hoped for.
  socket.on('error', () => socket.destroy());
}
