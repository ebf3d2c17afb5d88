/** The MCP server command that an agent runs. It connects standard input and output to its runner's socket. */
import { connect } from "node:net";

const [path = "", thread] = process.argv.slice(2);
const socket = connect(path);
// Tells the runner which conversation the calls come from.
if (thread !== undefined) socket.write(`thread ${thread}\n`);
socket.on("error", ({ message }) => {
  console.error(`cannot reach the Cotal runner: ${message}`);
  process.exitCode = 1;
});
socket.on("close", () => process.stdin.destroy());
process.stdin.pipe(socket).pipe(process.stdout);
