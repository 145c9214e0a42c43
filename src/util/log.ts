import { messageOf } from './errors.ts';

// The daemon logs through this interface; pure rules never log. Fields are flat and hold no
// secrets.
export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined>>;

export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

export const silentLogger: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
};

/**
 * Does something that may fail without harm to the caller. A failure is logged as a warning, and
 * gives undefined.
 */
export function tryOrWarn<T>(
  log: Logger,
  message: string,
  fields: LogFields,
  act: () => T,
): T | undefined {
  try {
    return act();
  } catch (error) {
    log.warn(message, { ...fields, error: messageOf(error) });
    return undefined;
  }
}
