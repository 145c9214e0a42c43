// Succeeds if the folder that is named holds nothing but a package of meshwork.
const { readdirSync, readFileSync } = require('node:fs');
const { join } = require('node:path');

const folder = process.argv[1];
const { name, files } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
const packedNames = files.map((path) => path.split('/')[0]);
const ownNames = ['package.json', 'node_modules', '.DS_Store', '.previous', ...packedNames];

const hasOnlyOwnNames = readdirSync(folder).every((entry) => ownNames.includes(entry));
process.exit(name === 'meshwork' && hasOnlyOwnNames ? 0 : 1);
