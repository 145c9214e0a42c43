// Succeeds if this Node.js has at least the version that is named, such as 20.19.
const [major, minor] = process.versions.node.split('.').map(Number);
const [majorMin, minorMin] = process.argv[1].split('.').map(Number);

const isNewEnough = major > majorMin || (major === majorMin && minor >= minorMin);
// The versions from 21.0 to 22.2 lack this function, and src/cli.ts refuses them.
const canRunMeshwork = typeof process.getBuiltinModule === 'function';
process.exit(isNewEnough && canRunMeshwork ? 0 : 1);
