/** Wraps a function so that it returns its last result again while its arguments are the same. */
export function memoizeLast<A extends readonly unknown[], R>(
  make: (...args: A) => R,
  isSame = Object.is,
): (...args: A) => R {
  let last: { readonly args: A; readonly result: R } | null = null;
  return (...args) => {
    const result =
      last?.args.every((arg, at) => isSame(arg, args[at])) === true ? last.result : make(...args);
    last = { args, result };
    return result;
  };
}
