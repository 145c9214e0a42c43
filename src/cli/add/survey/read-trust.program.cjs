// Prints the id of a mesh and how many members it has, from the trust.json that is named.
const { readFileSync } = require('node:fs');

const trust = JSON.parse(readFileSync(process.argv[1], 'utf8'));

function nodesNamedBy(kind) {
  const hasExpired = (statement) => statement.expires < Date.now();
  return trust.statements
    .filter((statement) => statement.kind === kind && !hasExpired(statement))
    .map((statement) => statement.node);
}

const revoked = nodesNamedBy('revoke');
const members = new Set(nodesNamedBy('grant').filter((node) => !revoked.includes(node)));
console.log(trust.mesh_id, members.size);
