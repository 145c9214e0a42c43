import { Linux } from './linux.ts';
import { Macos } from './macos.ts';
import type { System } from './system-interface.ts';

/** The system of this machine. A facts file does not change it. */
export const system: System = process.platform === 'linux' ? new Linux() : new Macos();
