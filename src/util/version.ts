/** The product's version; a test compares it with package.json. */
export const VERSION = '0.1.0';

/** Oldest Node.js that runs this program; a test compares it with package.json. */
export const NODE_VERSION_MIN = '20.19';
