export function memoizeLast<A extends readonly unknown[], R>(
  make: (...args: A) => R,
  isSame = Object.is,
): (...args: A) => R {
  let last: { readonly args: A; readonly result: R } | null = null;
  return (...args) => {
    const previous = last;
    const hasSameArgs =
      previous !== null && previous.args.every((arg, at) => isSame(arg, args[at]));
    const result = hasSameArgs ? previous.result : make(...args);
    last = { args, result };
    return result;
  };
}
