// Prints the environment as `env -0` does, which older versions of macOS lack. The code is nested
// in both kinds of a shell's quotes, so it may use none.
for (const k in process.env)
  process.stdout.write(k + String.fromCharCode(61) + process.env[k] + String.fromCharCode(0));
