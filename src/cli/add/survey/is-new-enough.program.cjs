// Succeeds if this Node.js has at least the version that is named, such as 20.19.
const [major, minor] = process.versions.node.split('.').map(Number);
const [majorMin, minorMin] = process.argv[1].split('.').map(Number);

const isNewEnough = major > majorMin || (major === majorMin && minor >= minorMin);
process.exit(isNewEnough ? 0 : 1);
