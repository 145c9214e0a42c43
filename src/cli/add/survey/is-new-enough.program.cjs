// Succeeds if this Node.js has at least the major version that is named.
process.exit(Number.parseInt(process.versions.node, 10) >= Number(process.argv[1]) ? 0 : 1);
