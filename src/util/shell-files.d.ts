/** Shell code is imported as text, by `with { type: 'text' }`. */
declare module '*sh' {
  const text: string;
  export default text;
}
