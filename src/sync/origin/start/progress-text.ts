import { MS_PER_SECOND, formatCount } from '../../../util/index.ts';
import type { RoundProgress } from '../../thread/origin-interface.ts';

const MEGABYTE = 1_000_000;
/** An estimate of the time left would jump before this much time has passed. */
export const ESTIMATE_MS_MIN = 1000;
/** To place a file takes about as long as to send this many bytes on a LAN. */
const BYTES_LIKE_A_FILE = 16_000;

/** How much of its work a round has done, from 0 to 1. */
export function shareDone(progress: RoundProgress): number {
  const { files, bytes, reusedBytes, filesInAll, bytesInAll } = progress;
  const work = bytesInAll + filesInAll * BYTES_LIKE_A_FILE;
  return work === 0 ? 0 : (bytes + reusedBytes + files * BYTES_LIKE_A_FILE) / work;
}

interface Pace {
  readonly share: number;
  readonly spentMs: number;
}

/** Makes a line such as `2,310 of 7,500 files, 18 of 58 MB, 3 s left`. */
export function progressText(progress: RoundProgress, { share, spentMs }: Pace): string {
  const { files, bytes, reusedBytes, filesInAll, bytesInAll } = progress;
  const filesDone = `${formatCount(files)} of ${formatCount(filesInAll)} files`;
  const bytesDone = `${megabytes(bytes + reusedBytes)} of ${megabytes(bytesInAll)} MB`;
  const sent = reusedBytes === 0 ? '' : ` (${megabytes(bytes)} MB sent)`;
  const done = bytesInAll === 0 ? filesDone : `${filesDone}, ${bytesDone}${sent}`;

  const shareLeft = 1 - shareDone(progress);
  const canEstimate = spentMs >= ESTIMATE_MS_MIN && share > 0 && shareLeft > 0;
  if (!canEstimate) return done;
  return `${done}, ${Math.ceil((shareLeft / share) * (spentMs / MS_PER_SECOND))} s left`;
}

/** Below 10 MB, the number has one decimal. */
function megabytes(bytes: number): string {
  const exact = bytes / MEGABYTE;
  return formatCount(bytes < 10 * MEGABYTE ? Math.round(exact * 10) / 10 : Math.round(exact));
}
