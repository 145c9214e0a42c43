// npm runs this after it has installed a checkout's packages, before it packs, and when it installs
// from a git URL.
import { execFileSync } from 'node:child_process';
import { lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

const {
  npm_config_global: isGlobal,
  npm_config_global_prefix: prefix,
  _PACOTE_NO_PREPARE_: gitUrl,
} = process.env;

// For a git URL, npm makes a temporary clone and runs `npm install` in it. With `-g`, that inherits
// the option: it installs no package for the build, and puts a link to the clone where the real
// package is about to be unpacked.
if (isGlobal === 'true' && gitUrl !== undefined) {
  const words = [
    'ci',
    '--global=false',
    '--location=project',
    '--prefix=.',
    '--include=dev',
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
  ];
  execFileSync('npm', words, { stdio: 'inherit' });
  const place = join(prefix, 'lib/node_modules/meshwork');
  if (
    lstatSync(place, { throwIfNoEntry: false })?.isSymbolicLink() &&
    realpathSync(place) === process.cwd()
  ) {
    unlinkSync(place);
    mkdirSync(place);
  }
  // npm runs this script once more when it packs the clone.
} else await import('./build.mjs');
