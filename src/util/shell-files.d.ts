/** Shell code is imported as text, by `with { type: 'text' }`. */
declare module '*sh' {
  const text: string;
  export default text;
}

/** So are the programs that other processes load, such as test runners during a split run. */
declare module '*.awk' {
  const text: string;
  export default text;
}
declare module '*.py' {
  const text: string;
  export default text;
}
declare module '*.program.cjs' {
  const text: string;
  export default text;
}
declare module '*.program.mjs' {
  const text: string;
  export default text;
}
