import { holdsPath, wordsIn } from '../../util/index.ts';

/**
 * Paths that every machine has for itself. A command that names one of them may still run on
 * another node.
 */
export const SYSTEM_PATHS: readonly string[] =
  wordsIn(`/bin /sbin /lib /lib32 /lib64 /usr /opt /etc /nix /gnu /snap /home/linuxbrew
  /System /Library /Applications /private/etc
  /proc /sys /dev/null /dev/zero /dev/full /dev/random /dev/urandom
  /dev/tty /dev/fd /dev/stdin /dev/stdout /dev/stderr`);

/** @param path absolute, without `.` and `..` */
export const isSystemPath = (path: string): boolean =>
  SYSTEM_PATHS.some((system) => holdsPath(system, path));

/**
 * Whether a path lies where only the system's packages or its kernel put files, so that programs
 * just read them.
 */
export const isPackagedPath = (path: string): boolean =>
  isSystemPath(path) &&
  !/^(?:\/private)?\/(?:etc|opt|usr\/local|Library|Applications)(?:\/|$)/.test(path);
