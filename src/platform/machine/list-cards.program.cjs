// Prints the graphics cards as JSON. Its argument is the path of the library systeminformation.
const library = require(process.argv[1]);

library.gpu().then((cards) => console.log(JSON.stringify(cards)));
