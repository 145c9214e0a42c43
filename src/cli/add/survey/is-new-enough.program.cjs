// Succeeds if the major version of this Node.js is at least the number in the first argument.
const major = Number.parseInt(process.versions.node, 10);
const majorMin = Number(process.argv[1]);

process.exit(major >= majorMin ? 0 : 1);
