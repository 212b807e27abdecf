// Ends the process if this Node.js is older than `engines` in package.json, about which npm only warns. An older
// Node.js must parse this file, and the entry points that load it, so they use no recent syntax.

// With a plain `require`, the compiler would copy package.json to dist.
const minimum = require(require.resolve("#package")).engines.node.slice(">=".length);
/**
 * `localeCompare` would load the collation data at every start.
 * @param {string} version
 */
const rankOf = (version) => version.split(".").reduce((rank, part) => rank * 1000 + Number.parseInt(part, 10), 0);

if (rankOf(process.versions.node) < rankOf(minimum)) {
  console.error(`lockmgr needs Node.js ${minimum} or later, but ${process.execPath} is ${process.versions.node}`);
  // As for an invalid setting, so that a supervisor does not restart the node.
  process.exit(64);
}
