// Prints the graphics cards as JSON. Its argument is the path of the library systeminformation.

// On a Mac, the library uses `execSync` only to ask where the screens stand. For that it runs
// osascript, which may take longer than this program is given.
if (process.platform === 'darwin') require('node:child_process').execSync = () => '';

const library = require(process.argv[1]);

library.graphics().then(({ controllers }) => console.log(JSON.stringify(controllers)));
