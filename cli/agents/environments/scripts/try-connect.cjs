// Usage: node -e SCRIPT -- HOST PORT
// Prints "connected", or why a TCP connection failed.
const { connect } = require("node:net");

const TIMEOUT_MS = 10_000;
const [host, port] = process.argv.slice(1);

function finish(result) {
  console.log(result);
  process.exit();
}

setTimeout(finish, TIMEOUT_MS, "timed out");
connect(Number(port), host, () => finish("connected")).on("error", (error) => finish(error.code));
