// How long one agent waits for its checks if one of the two nodes is really half as fast. Both
// nodes report the same speed of a core: only real runs show the truth.
import { makeAgents, WAYS } from './agents.mjs';
import { halveSpeed } from './half-speed.mjs';
import { LINKS } from './network.mjs';
import { mean, scaled, seconds, verdict } from './report.mjs';
import { untilCalm, withTestbed } from './testbed.mjs';

const PLAIN_CHECKS = 3;
const AUTO_CHECKS = 8;
const THINKING_MS = 2000;
const RATIO_MAX = 1.1;

const CASES = [
  { title: 'the fast node', slowHost: 'there' },
  { title: 'the slow node', slowHost: 'here' },
];

async function measureCase(bed, { title, slowHost }, scale) {
  const [agent] = await makeAgents(bed, 1, scale);
  const meanWait = async (way, checks) =>
    mean(await agent.work(way, Array(scaled(checks, scale)).fill(THINKING_MS * scale)));

  const restoreSpeed = halveSpeed(bed[slowHost]);
  try {
    const plain = await meanWait(WAYS.plain, PLAIN_CHECKS);
    // A trial may run on a machine that is never calm.
    if (scale === 1) await untilCalm(bed.mesh);
    const auto = await meanWait(WAYS.auto, AUTO_CHECKS);

    const ratio = auto / plain;
    return [
      title,
      seconds(plain),
      `${seconds(auto)}, ${ratio.toFixed(2)} ×`,
      verdict(`≤ ${RATIO_MAX} ×`, ratio <= RATIO_MAX),
      `${agent.checksThere} of ${scaled(AUTO_CHECKS, scale)}`,
    ];
  } finally {
    restoreSpeed();
  }
}

/** Each case has a new mesh, which knows nothing of the speeds. */
async function measure({ scale }) {
  const rows = [];
  for (const oneCase of CASES)
    rows.push(await withTestbed(LINKS.wifi, (bed) => measureCase(bed, oneCase, scale)));
  return rows;
}

export const unequal = {
  needs: ['git', 'npm', 'rsync'],
  table: {
    title: 'An agent on unequal machines',
    about:
      `One agent thinks for ${THINKING_MS / 1000} s, adds a test, and runs \`npm test\`, as in the table of agents. The commands of one node are stopped half of the time. ` +
      `The link is Wi-Fi. The mean wait for ${PLAIN_CHECKS} checks without a mesh, and for the first ${AUTO_CHECKS} of a new mesh.`,
    columns: [
      'the agent is on',
      'all commands here',
      '`run --auto`',
      'target',
      'checks sent by `--auto`',
    ],
  },
  measure,
};
