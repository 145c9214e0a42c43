// What meshwork knows of each toolchain, as pure data: one file, and one line here.
//
// `forms/toolchain.ts` explains what such a file can say. Other subjects derive their tables from
// these files, through `tables/`. Short commands and the runner load none of this.

export { bun } from './bun.ts';
export { c } from './c.ts';
export { cargo } from './cargo.ts';
export { cmake } from './cmake.ts';
export { deno } from './deno.ts';
export { dotnet } from './dotnet.ts';
export { elixir } from './elixir.ts';
export { go } from './go.ts';
export { gradle } from './gradle.ts';
export { java } from './java.ts';
export { make } from './make.ts';
export { maven } from './maven.ts';
export { node } from './node.ts';
export { php } from './php.ts';
export { poetry } from './poetry.ts';
export { python } from './python.ts';
export { ruby } from './ruby.ts';
export { swift } from './swift.ts';
export { typescript } from './typescript.ts';
export { uv } from './uv.ts';
export { zig } from './zig.ts';
