// Lets a field have one name in the code, and keep on the disk the name that released nodes use.
import type { StoredFormat } from './stored-map.ts';

type NamePair = readonly [from: string, to: string];

/** @param storedNames the name on the disk of each field that has another one in the code */
export function withStoredNames<V extends object>(storedNames: {
  readonly [Field in keyof V]?: string;
}): StoredFormat<V> {
  const toStored = Object.entries(storedNames) as NamePair[];
  const fromStored = toStored.map(([name, storedName]): NamePair => [storedName, name]);
  return {
    encode: (value) => renameFields(value, toStored),
    decode: (stored) => renameFields(stored, fromStored) as V,
  };
}

function renameFields(value: object, names: readonly NamePair[]): object {
  if (!names.some(([from]) => from in value)) return value;

  const renamed: Record<string, unknown> = {};
  for (const [name, field] of Object.entries(value)) {
    const newName = names.find(([from]) => from === name)?.[1];
    renamed[newName ?? name] = field;
  }
  return renamed;
}
