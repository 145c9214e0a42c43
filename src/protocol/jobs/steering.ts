// What `attach`, Ctrl-Z and split runs ask of a running attempt. It goes unchanged from the client
// to the executor's runner.
import { z } from 'zod';
import { terminalSizeSchema } from './job-spec.ts';

const KEYS_CHARS_MAX = 32_768;
const NAME_CHARS_MAX = 64;
const MODES_MAX = 32;
const TEXT_CHARS_MAX = 1000;

export const steeringSchema = z.discriminatedUnion('act', [
  /** Only asks for the attempt's state. With `asks_reading` the answer has `is_reading`. */
  z.object({ act: z.literal('look'), asks_reading: z.boolean().optional() }),
  /**
   * Types bytes, given in base64. Each client (`typist`) numbers its pieces, so that a resent one
   * is typed once.
   */
  z.object({
    act: z.literal('type'),
    typist: z.string().max(NAME_CHARS_MAX),
    count: z.int().positive(),
    keys: z.base64().max(KEYS_CHARS_MAX),
  }),
  /**
   * Gives the terminal this size. With `redraw` its program notices a change even if the size is
   * the same.
   */
  z.object({ act: z.literal('resize'), size: terminalSizeSchema, redraw: z.boolean() }),
  /**
   * An attached client leaves. The terminal of a foreground job gets its submitter's size again.
   */
  z.object({ act: z.literal('leave') }),
  /**
   * Ctrl-Z was typed at the terminal. Stops the command, unless the key belongs to a program there.
   */
  z.object({ act: z.literal('suspend') }),
  z.object({ act: z.literal('stop') }),
  z.object({ act: z.literal('continue') }),
  /**
   * Keeps a command that still waits in a cluster from ever beginning, so that it can be cancelled
   * without cutting any work short. The answer has `has_begun`.
   */
  z.object({ act: z.literal('withdraw') }),
]);
export type Steering = z.infer<typeof steeringSchema>;

/** The answer: the attempt's state after the request. */
export const steeredSchema = z.object({
  /** The offset at which the attempt's merged output ends now. */
  offset: z.int().nonnegative(),
  /**
   * The modes that are set at its terminal (src/util/terminal-modes.ts); null if it has no
   * terminal.
   */
  modes: z.array(z.string().max(NAME_CHARS_MAX)).max(MODES_MAX).nullable(),
  stopped: z.boolean(),
  /** False only if the command certainly wants no keys now. */
  is_reading: z.boolean().optional(),
  /** It is too late to withdraw the command, which goes on. */
  has_begun: z.boolean().optional(),
  /** Why the asker may only watch, as a message for the user. The executor's daemon adds it. */
  barred: z.string().max(TEXT_CHARS_MAX).optional(),
});
export type Steered = z.infer<typeof steeredSchema>;
