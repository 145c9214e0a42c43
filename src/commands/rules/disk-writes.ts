// Which paths are disks, and which of its words a program writes to. The guard of
// destructive-commands.ts joins the two.
import { byNames } from '../../util/index.ts';
import type { CommandArg } from '../../settings/rules/command-pattern.ts';
import type { Argv } from './shell/shell-scope.ts';
import { literal, pathsOf } from './shell/word-paths.ts';

/**
 * The disks and partitions of Linux and macOS, and the volumes that are made of them. Loop devices
 * are missing, since they stand for image files.
 */
const DISK_DEVICE =
  /^\/dev\/(?:(?:[shv]d|xvd|dasd|nvme|mmcblk|mtdblock|pmem|md|dm-|nbd|rbd|bcache|r?disk)[^/]+|root|(?:disk|block|mapper|md|zvol|[^/]*vg[^/]*)\/.+)$/;

/** @param path absolute, without `.` and `..` */
export const isDiskDevice = (path: string): boolean => DISK_DEVICE.test(path);

type Written = (args: Argv) => Argv;

const operands: Written = (args) => args.filter(({ text }) => !text.startsWith('-'));
const has = (args: Argv, word: RegExp): boolean => args.some(({ text }) => word.test(text));

const onlyWith =
  (word: RegExp, written = operands): Written =>
  (args) =>
    has(args, word) ? written(args) : [];

const unless =
  (word: RegExp, written = operands): Written =>
  (args) =>
    has(args, word) ? [] : written(args);

const valueAfter =
  (option: RegExp): Written =>
  (args) =>
    args.filter((_, at) => option.test(args[at - 1]?.text ?? ''));

const OUTPUT_OF_DD = 'of=';

function outputOfDd(word: CommandArg): CommandArg {
  const outputs = pathsOf(word).filter((path) => path.startsWith(OUTPUT_OF_DD));
  return { ...word, paths: outputs.map((path) => path.slice(OUTPUT_OF_DD.length)) };
}

/** The tools of macOS take `disk2` for /dev/disk2. */
const disksOfMac: Written = (args) =>
  operands(args).map((word) => (/^r?disk\d/.test(word.text) ? literal(`/dev/${word.text}`) : word));

const WRITERS = byNames<Written>({
  'dd gdd dcfldd': (args) => args.map(outputOfDd),
  'cp gcp': unless(/^-[A-Za-z]*t$|^--target-directory/, (args) => operands(args).slice(-1)),
  ddrescue: (args) => operands(args).slice(1, 2),
  'curl pv': valueAfter(/^-[A-Za-z]*o$|^--output$/),
  wget: valueAfter(/^-[A-Za-z]*O$|^--output-document$/),
  'tee shred gshred blkdiscard mkfs mke2fs mkdosfs mkntfs mkswap pvcreate': operands,
  wipefs: unless(/^-[a-z]*n|^--no-act$/, onlyWith(/^-[a-z]*[ao]|^--(?:all|offset)/)),
  'fdisk gdisk sfdisk': unless(/^-[a-z]*[lsdxJFV]|^--(?:list|dump|json|verify|show|no-act)/),
  sgdisk: onlyWith(/^-[a-z]*[Zzond]|^--(?:zap|clear|new|delete)/),
  parted: onlyWith(/^(?:mklabel|mktable|mkpart|resizepart|rm)\b/),
  badblocks: onlyWith(/^-[a-z]*w/),
  cryptsetup: onlyWith(/^(?:luksFormat|luksErase|erase)$/),
  nvme: onlyWith(/^(?:format|sanitize|write|write-zeroes)$/),
  newfs: disksOfMac,
  diskutil: onlyWith(
    /^(?:erase(?:Disk|Volume)|(?:zero|random|partition)Disk|secureErase|reformat|delete(?:Container|Volume))$/i,
    disksOfMac,
  ),
  asr: valueAfter(/^--?target$/),
});

export function wordsWrittenBy(program: string, args: Argv): Argv {
  // These come in one variant for each file system: `mkfs.ext4`, `newfs_apfs`.
  const family = /^(mkfs|newfs)[._]/.exec(program)?.[1] ?? program;
  return WRITERS.get(family)?.(args) ?? [];
}
