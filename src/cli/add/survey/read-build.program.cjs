// Prints the version and the hash of the package in the folder that is named. The hash must be the
// one that buildOf in src/client/program-folder.ts computes.
const { createHash } = require('node:crypto');
const { existsSync, readdirSync, readFileSync, statSync } = require('node:fs');
const { join } = require('node:path');

function filesAt(place) {
  if (!existsSync(place)) return [];
  if (!statSync(place).isDirectory()) return [[place, readFileSync(place, 'base64')]];
  return readdirSync(place)
    .sort()
    .flatMap((name) => filesAt(join(place, name)));
}

process.chdir(process.argv[1]);
const { version, files = [] } = JSON.parse(readFileSync('package.json', 'utf8'));
const contents = JSON.stringify(['package.json', ...files].flatMap(filesAt));
console.log(version, createHash('sha256').update(contents).digest('hex'));
