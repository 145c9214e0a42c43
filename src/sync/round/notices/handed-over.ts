// The parts of a split suite hand their logs and reports over as results, and exclude them from
// rounds. The user has left nothing out and misses nothing, so no notice names these files.
import { bytesOfText } from '../../../util/index.ts';
import { patternsOf } from '../../scan/path-classifier.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';

export function handedOverMatcher({ scan }: RoundRequest): (path: string) => boolean {
  const patterns = patternsOf((scan.handedOver ?? []).map(bytesOfText));
  const isFolder = false;
  return (path) => patterns?.match(path, isFolder) === true;
}
