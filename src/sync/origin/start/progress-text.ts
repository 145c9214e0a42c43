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
  const parts = [
    `${formatCount(files)} of ${formatCount(filesInAll)} files`,
    `${megabytes(bytes)} of ${megabytes(bytesInAll)} MB`,
  ];
  if (spentMs >= ESTIMATE_MS_MIN && bytes > 0 && bytesInAll > bytes) {
    parts.push(`${Math.ceil(((bytesInAll - bytes) / bytes) * (spentMs / MS_PER_SECOND))} s left`);
  }
  return parts.join(', ');
}

const megabytes = (bytes: number): string =>
  formatCount(
    bytes < 10 * MEGABYTE ? Math.round((bytes / MEGABYTE) * 10) / 10 : Math.round(bytes / MEGABYTE),
  );
