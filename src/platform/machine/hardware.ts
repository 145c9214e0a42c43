import { join } from 'node:path';
import { libraryPath } from '../libraries.ts';
import { outputOf } from '../run-program.ts';
import { nodeForChildren } from '../service/lasting-node.ts';
import LIST_CARDS_SCRIPT from './list-cards.program.cjs' with { type: 'text' };
import { namesInAsync, readProcAsync } from '../system/proc-files.ts';
import { system } from '../system/this-system.ts';
import { GPUS_MAX } from '../../protocol/mesh/facts.ts';

const PROBE_TIMEOUT_MS = 3000;
const NAME_CHARS_MAX = 128;

/** Display adapters that can't compute: screens of virtual machines and management chips. */
const NO_GPU =
  /virtio|bochs|qxl|cirrus|vmware|svga|virtualbox|aspeed|matrox|hyper-v|basic (display|render)|llvmpipe/i;

export interface HardwareOptions {
  readonly root: string;
  readonly nvidiaSmi: string | null;
  readonly env: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

/**
 * Names of the GPUs that jobs can use: NVIDIA's, from /proc or `nvidia-smi`; other makes only if
 * both are missing.
 */
export async function detectGpus(options: HardwareOptions): Promise<readonly string[]> {
  const nvidia = await nvidiaGpus(options);
  const mayHaveOthers =
    nvidia.length === 0 && options.nvidiaSmi === null && (await mayHaveGraphics(options));
  const others = mayHaveOthers ? await graphicsCards(options) : [];
  return [...nvidia, ...others]
    .map((name) => name.trim().slice(0, NAME_CHARS_MAX))
    .slice(0, GPUS_MAX);
}

async function nvidiaGpus(options: HardwareOptions): Promise<readonly string[]> {
  const { root, nvidiaSmi, env, timeoutMs = PROBE_TIMEOUT_MS } = options;

  // Containers see the host's /proc/driver/nvidia. Only a device file shows that they may use the
  // GPU.
  const hasDevice = (await namesInAsync(join(root, 'dev'))).some((name) =>
    /^nvidia\d+$/.test(name),
  );
  const ofDriver = hasDevice ? await modelsOfNvidiaDriver(root) : [];
  if (ofDriver.length > 0) return ofDriver;
  if (nvidiaSmi === null) return hasDevice ? ['NVIDIA GPU'] : [];

  const args = ['--query-gpu=name', '--format=csv,noheader'];
  const names = await outputOf({ file: nvidiaSmi, args, env, timeoutMs });
  return (names ?? '').split('\n').filter((line) => line.trim() !== '');
}

async function modelsOfNvidiaDriver(root: string): Promise<string[]> {
  const folder = join(root, 'proc/driver/nvidia/gpus');
  const models: string[] = [];
  for (const bus of (await namesInAsync(folder)).slice(0, GPUS_MAX)) {
    const information = await readProcAsync(join(folder, bus, 'information'));
    const model = /^Model:\s*(.+)$/m.exec(information)?.[1];
    if (model !== undefined) models.push(model);
  }
  return models;
}

async function mayHaveGraphics(options: HardwareOptions): Promise<boolean> {
  if (!system.hasProc) return true;
  return (await namesInAsync(join(options.root, 'dev/dri'))).some((name) =>
    name.startsWith('renderD'),
  );
}

/** `systeminformation` can't be told to stop, so it gets a process of its own with a time limit. */
async function graphicsCards({
  env,
  timeoutMs = PROBE_TIMEOUT_MS,
}: HardwareOptions): Promise<readonly string[]> {
  const args = ['-e', LIST_CARDS_SCRIPT, libraryPath('systeminformation')];
  const text = await outputOf({ file: nodeForChildren(), args, env, timeoutMs });
  const cards = JSON.parse(text ?? '[]') as readonly {
    readonly vendor: string;
    readonly model: string;
  }[];
  return cards
    .filter((card) => !NO_GPU.test(`${card.vendor} ${card.model}`))
    .map((card) => card.model || card.vendor)
    .filter((name) => name.trim() !== '');
}
