// What each link itself does, how much of it output and a forwarded port fill, and how soon a key
// in `shell` echoes.
import { echoTimes } from './keys.mjs';
import { LINKS, titleOf } from './network.mjs';
import { check } from './programs.mjs';
import { figure, median, milliseconds, percentile, scaled, verdict } from './report.mjs';
import { freePort } from './ssh.mjs';
import { meshwork, probe, runThere, withTestbed } from './testbed.mjs';
import { handOver } from './turns.mjs';

const STREAM_MS = 5000;
const STREAM_MS_MIN = 2000;
const SHARE_MIN = 0.9;
const KEYS = 40;
const ECHO_EXTRA_MS_MAX = 5;

async function measureLink(bed, link, scale) {
  const { here, there } = bed;
  const bytes = scaled(STREAM_MS, scale, STREAM_MS_MIN) * link.mbits * 125;
  const serve = async (host) =>
    Number((await there.serve(probe('serve', host), /port (\d+)/)).match[1]);
  const rateOf = async (words) => {
    const arrived = JSON.parse(await here.run(words));
    check(arrived.bytes === bytes, `${arrived.bytes} of ${bytes} bytes arrived`);
    // A stream that is faster than its link has found a way around it.
    check(
      arrived.mbits !== null && arrived.mbits < 1.5 * link.mbits,
      'the bytes did not take the link',
    );
    await handOver();
    return arrived.mbits;
  };
  const plainPort = await bed.portTo(await serve(there.address));
  const roundTripMs = Number(await here.run(probe('ping', there.address, plainPort)));
  const plain = await rateOf(probe('download', there.address, plainPort, bytes));

  const toReader = [
    'bash',
    '-c',
    'set -o pipefail; "${@:4}" | "${@:1:3}"',
    'bash',
    ...probe('read'),
  ];
  const output = await rateOf([...toReader, ...runThere(...probe('write', bytes))]);

  const local = await freePort();
  await here.run(meshwork('ports', 'open', `there:${await serve('127.0.0.1')}`, String(local)));
  const forwarded = await rateOf(probe('download', '127.0.0.1', local, bytes));

  const echoes = await echoTimes(bed, scaled(KEYS, scale, 10));
  check(Math.min(...echoes) >= link.roundTripMs, 'the keys did not take the link');
  await handOver();
  const rate = (mbits) =>
    `${mbits.toFixed(0)} Mbit/s, ${(mbits / link.mbits).toFixed(2)} of the link`;
  // At the rate of the LAN, a stream is bound by the nodes' cores.
  const filled = (mbits) => [
    figure(mbits, rate(mbits)),
    link === LINKS.lan ? '' : verdict(`≥ ${SHARE_MIN}`, mbits >= SHARE_MIN * link.mbits),
  ];
  const echoMax = roundTripMs + ECHO_EXTRA_MS_MAX;
  return [
    [titleOf(link), 'plain TCP', figure(plain, `${milliseconds(roundTripMs)}, ${rate(plain)}`)],
    ['', 'output of a command', ...filled(output)],
    ['', 'a forwarded port', ...filled(forwarded)],
    [
      '',
      'echo of a key in `shell`',
      figure(
        median(echoes),
        `${milliseconds(median(echoes))}, p90 ${milliseconds(percentile(echoes, 0.9))}`,
      ),
      verdict(`≤ ${milliseconds(echoMax)}`, median(echoes) <= echoMax),
    ],
  ];
}

export const streams = {
  needs: ['bash'],
  table: {
    title: 'Links, output, ports and keys',
    about: `Plain TCP shows what the link itself does: headers leave it 0.97 of the rate. A stream has the bytes of ${STREAM_MS / 1000} s, and its first second is not counted. A key may take the measured round trip and ${ECHO_EXTRA_MS_MAX} ms (median of ${KEYS}).`,
    columns: ['link', 'what', 'measured', 'target'],
  },
  async measure({ links, scale }) {
    const rows = [];
    for (const link of links)
      rows.push(...(await withTestbed(link, (bed) => measureLink(bed, link, scale))));
    return rows;
  },
};
