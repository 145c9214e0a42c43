// The demo's story; `scripts/demo` installs and builds first. Ends with 0 only if every step did
// what it should and nothing was left behind.
import { join } from 'node:path';
import { CLI_PATH, LoopbackMesh, leaveCleanly, processesOf, runProgram } from './loopback-mesh.mjs';
import { McpSession } from './demo-mcp.mjs';
import { buildJob, testsProject } from './demo-project.mjs';
import { PlainSurroundings, replaceEnvironment } from './plain-surroundings.mjs';

/** Facts instead of measurements: three nodes on one machine would all measure the same load. */
const NODES = {
  desk: { cores: 4, cpu_percent: 95, load_1m: 7.5, memory_percent: 60, core_speed: 1000 },
  laptop: { cores: 4, cpu_percent: 30, load_1m: 0.6, memory_percent: 40, core_speed: 1000 },
  tower: { cores: 4, cpu_percent: 4, load_1m: 0.1, memory_percent: 20, core_speed: 1000 },
};
const LEAST_LOADED = 'tower';
/**
 * A node that does not answer for so long is passed over, which happens on a machine with too much
 * to do. This is RESERVE_TIMEOUT_MS of src/jobs/rules/scheduling/answer-times.ts.
 */
const PASSED_OVER_AFTER_MS = 2000;
/** Whatever this machine's cores: else the freest node could take all tests. */
const SLOTS = 2;
const INIT_TIMEOUT_MS = 240_000;

const started = performance.now();
const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`;
const heading = (text) => console.log(`\n== ${text}`);
const ran = [];

function check(good, text) {
  if (!good) throw new Error(text);
}

async function startNodes(mesh) {
  heading('Starting three nodes, each with a MESHWORK_HOME of its own');
  for (const [name, facts] of Object.entries(NODES)) {
    console.log(await mesh.start(name, { facts, environment: { MESHWORK_SLOTS: String(SLOTS) } }));
  }
  heading('Pairing them: `meshwork invite` on desk, `meshwork join` on the others');
  for (const name of Object.keys(NODES).slice(1))
    console.log(`[${name}] ${await mesh.pair('desk', name)}`);
  await mesh.linked();
  heading('meshwork status (desk says that it is busy: 95 % CPU)');
  process.stdout.write(await mesh.cliOrFail('desk', 'status'));
}

async function makeReady(mesh, { cwd }) {
  heading('meshwork init --yes: finds the tests of a project, and compares them on each node');
  const options = { cwd, env: mesh.environmentOf('desk'), timeout: INIT_TIMEOUT_MS };
  const words = [CLI_PATH, 'init', '--yes'];
  const { code, stdout, stderr } = await runProgram(process.execPath, words, options);
  process.stdout.write(stdout);
  check(code === 0, `init ended with ${code}: ${stderr}`);
  check(stdout.includes('Is offloaded to'), 'after init, the tests are not offloaded');
}

async function runBuild(mcp, job) {
  const make = async (label) => {
    console.log(`$ ${job.command}`);
    const args = {
      command: job.command,
      cwd: job.cwd,
      outputs: job.outputs,
      timeout_s: 240,
      wait_s: 270,
    };
    const build = await mcp.call('cluster_bash', args);
    ran.push({ tool: 'cluster_bash', label, run: build });
    check(
      build.return_code === 0,
      `the build ended with ${build.return_code}: ${build.stdout}${build.stderr}`,
    );
    const synced = `${seconds(build.sync_ms)} for its files`;
    console.log(
      `ran on ${build.executed_on} (${build.route}), exit 0, ${seconds(build.duration_ms)}, ${synced}`,
    );
    return build;
  };
  heading(`cluster_bash: ${job.title}; its files go along, the program comes back`);
  const built = await make(job.title);
  if (built.executed_on !== LEAST_LOADED) {
    const text = `the build ran on ${built.executed_on}, not on ${LEAST_LOADED}`;
    check(built.queue_ms >= PASSED_OVER_AFTER_MS, text);
    console.log(`(${text}, which did not answer in time on this busy machine)`);
  }
  if (job.product === null) return;
  console.log(`came back: ${built.changes.returned.join(', ')}; left there: ${leftThere(built)}`);
  heading('cluster_bash: the same after an edit here, with what is there from the first time');
  await job.edit();
  const again = await make(`${job.title}, one file edited`);
  const compiled = again.stdout.split('\n').filter((line) => line.includes(' -c '));
  console.log(again.stdout.trim());
  check(compiled.length === 1, `${compiled.length} files were compiled, not 1:\n${again.stdout}`);
  heading('cluster_bash, auto_route false: the program that came back, run here');
  const product = await mcp.call('cluster_bash', {
    command: job.product,
    cwd: job.cwd,
    auto_route: false,
  });
  ran.push({ tool: 'cluster_bash', label: job.product, run: product });
  check(
    product.return_code === 0,
    `${job.product} ended with ${product.return_code}: ${product.stderr}`,
  );
  check(
    product.stdout.startsWith('after an edit'),
    `the program is not the one that was built last: ${product.stdout}`,
  );
  process.stdout.write(product.stdout);
}

const leftThere = ({ changes }) =>
  changes.left_there.map(({ path, files }) => `${path} (${files})`).join(', ') || 'nothing';

async function runTests(mcp, { cwd, files }) {
  heading(`parallel_execute: ${files.length} test files; node_modules goes along`);
  const commands = files.map((file) => `npm test -- ${file}`);
  const batch = await mcp.call('parallel_execute', { commands, cwd, timeout_s: 120, wait_s: 270 });
  for (const [index, run] of batch.results.entries()) {
    ran.push({ tool: 'parallel_execute', label: files[index], run });
  }
  console.log('(a busy node takes what no freer one has a slot for)');
  console.log(`${batch.succeeded} succeeded, ${batch.failed} failed, in ${seconds(batch.wall_ms)}`);
  const failure = batch.results.find(({ success }) => success !== true);
  check(
    batch.results.length === files.length,
    `${batch.results.length} results for ${files.length} commands`,
  );
  check(failure === undefined, `failed: ${JSON.stringify(failure, null, 2)}`);
}

async function splitTests(mcp, { cwd, files }) {
  heading(
    'cluster_bash, split true: the same tests as one suite, as `meshwork run --split -- npm test` runs them',
  );
  const run = await mcp.call('cluster_bash', {
    command: 'npm test',
    cwd,
    split: true,
    timeout_s: 240,
    wait_s: 270,
  });
  check(
    run.return_code === 0 && run.tests.passed === files.length,
    `the split suite failed: ${JSON.stringify(run)}`,
  );
  for (const { node, units, duration_ms: ms } of run.parts)
    console.log(`[${node}] ${units} of ${files.length} files in ${seconds(ms)}`);
  for (const notice of run.notices) console.log(notice);
  console.log(run.route);
  console.log(
    "(these nodes share one machine's cores: on machines of their own, the parts would save time)",
  );
}

function printTable() {
  heading('What ran where');
  const rows = ran.map(({ tool, label, run }) => [
    tool,
    label,
    run.executed_on ?? '-',
    String(run.return_code ?? run.reason),
    // In a large batch the less telling fields are left out.
    run.duration_ms === undefined ? '-' : seconds(run.duration_ms),
    run.queue_ms === undefined ? '-' : seconds(run.queue_ms),
  ]);
  rows.unshift(['TOOL', 'COMMAND', 'NODE', 'EXIT', 'RAN', 'QUEUED']);
  const widths = rows[0].map((_, column) => Math.max(...rows.map((row) => row[column].length)));
  for (const row of rows) {
    const cells = row.map((cell, column) =>
      column < 3 ? cell.padEnd(widths[column]) : cell.padStart(widths[column]),
    );
    console.log(cells.join('  ').trimEnd());
  }
  const count = (name) => ran.filter(({ run }) => run.executed_on === name).length;
  const spread = Object.keys(NODES).map((name) => `${name} ${count(name)}`);
  console.log(`commands per node: ${spread.join(', ')}`);
  for (const name of Object.keys(NODES)) check(count(name) > 0, `nothing ran on ${name}`);
}

/**
 * Ends everything and looks for what should not be there.
 * @returns {Promise<string[]>} problems
 */
async function cleanUp(mesh, mcp) {
  heading('Cleaning up');
  await mcp.close();
  const problems = await mesh.remove();
  surroundings.remove();
  for (const { run } of ran) {
    // Every process of a job carries the job's id in its environment.
    const left = await processesOf(run.job_id);
    problems.push(
      ...left.map(({ pid, command }) => `process ${pid} of job ${run.job_id} is left: ${command}`),
    );
  }
  if (problems.length === 0) console.log('No process and no file of the demo is left.');
  return problems;
}

const surroundings = new PlainSurroundings();
surroundings.keepPathAtLogin();
replaceEnvironment(surroundings.environment);
const mesh = new LoopbackMesh('demo-');
const mcp = new McpSession();
let cleaning = null;
const cleanOnce = () => (cleaning ??= cleanUp(mesh, mcp));
const leaving = leaveCleanly(cleanOnce);

const failures = [];
try {
  const projects = join(mesh.folder, 'projects');
  const tests = await testsProject(projects);
  const build = await buildJob(projects, tests);
  await startNodes(mesh);
  heading('Connecting a real MCP client to `meshwork mcp` on desk');
  console.log(`tools: ${(await mcp.connect(mesh.environmentOf('desk'), projects)).join(', ')}`);
  await runBuild(mcp, build);
  // `init` follows the build, since the times that it measures here would rank the nodes by chance.
  await makeReady(mesh, tests);
  await runTests(mcp, tests);
  printTable();
  await splitTests(mcp, tests);
} catch (error) {
  failures.push(error.message);
}
failures.push(...(await cleanOnce()));
if (!leaving()) {
  for (const failure of failures) console.error(`scripts/demo: ${failure}`);
  const end = failures.length === 0 ? 'The demo ended well' : 'The demo FAILED';
  console.log(`\n${end} after ${seconds(performance.now() - started)}.`);
  process.exitCode = failures.length === 0 ? 0 : 1;
}
