import { MS_PER_SECOND, formatCount } from '../../../util/index.ts';
import type { RoundProgress } from '../../thread/origin-interface.ts';

const MEGABYTE = 1_000_000;
/** An estimate of the time left would jump before this much time has passed. */
const ESTIMATE_MS_MIN = 1000;

/** Makes a line such as `2,310 of 7,500 files, 18 of 58 MB, 3 s left`. */
export function progressText(
  { files, bytes, filesInAll, bytesInAll }: RoundProgress,
  spentMs: number,
): string {
  const filesDone = `${formatCount(files)} of ${formatCount(filesInAll)} files`;
  const done = `${filesDone}, ${megabytes(bytes)} of ${megabytes(bytesInAll)} MB`;
  const canEstimate = spentMs >= ESTIMATE_MS_MIN && bytes > 0 && bytesInAll > bytes;
  if (!canEstimate) return done;

  const secondsLeft = Math.ceil(((bytesInAll - bytes) / bytes) * (spentMs / MS_PER_SECOND));
  return `${done}, ${secondsLeft} s left`;
}

/** Below 10 MB, the number has one decimal. */
function megabytes(bytes: number): string {
  const exact = bytes / MEGABYTE;
  return formatCount(bytes < 10 * MEGABYTE ? Math.round(exact * 10) / 10 : Math.round(exact));
}
