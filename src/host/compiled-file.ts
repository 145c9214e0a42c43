/**
 * Loads a CommonJS file that lies beside the running file, with the code that V8 compiled for it at build time. Another
 * version of V8 refuses that code and compiles the file itself. The build ensures that the file is ASCII.
 */
export function loadCompiled<T>(name: string): T {
  const { existsSync, readFileSync } = process.getBuiltinModule('node:fs');
  const { Script } = process.getBuiltinModule('node:vm');
  const filename = `${__dirname}/${name}`;
  const cachedData = existsSync(`${filename}.compiled`) ? readFileSync(`${filename}.compiled`) : undefined;
  // This text must be the same as in scripts/compile.mjs.
  const text = `(function (require, module, __filename) {${readFileSync(filename, 'latin1')}\n})`;
  const script = new Script(text, { filename, cachedData });
  const file = { exports: {} as T };
  // `require` is slow to find the built-in modules of Node.js, and a file asks for them a hundred times.
  const load = (id: string): unknown => process.getBuiltinModule(id) ?? require(id);
  script.runInThisContext()(load, file, filename);
  return file.exports;
}
