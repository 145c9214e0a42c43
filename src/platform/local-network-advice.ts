// Since macOS 15 a launch agent needs its user's permission for the local network; programs that
// Terminal or ssh has started don't (Apple's TN3179). Without it connections fail with
// EHOSTUNREACH, as to a machine that is off.
import { basename } from 'node:path';
import type { DialAnswer } from '../protocol/doctor.ts';

/**
 * Tells the user which entry to allow in the settings; macOS names it after this program. Null on
 * other systems.
 */
export const localNetworkAdvice = (os: string): string | null =>
  os === 'darwin'
    ? `macOS may keep the daemon off the local network: in System Settings, Privacy & Security, Local Network, allow "${basename(process.execPath)}" (${process.execPath}), or the app from which the daemon was started`
    : null;

export const meansNoRoute = (message: string): boolean => message.includes('EHOSTUNREACH');

/** Whether the last dials of a node look as if macOS had refused them. */
export const mayBeBlocked = (dials: readonly DialAnswer[]): boolean =>
  dials.some(({ message }) => meansNoRoute(message));
