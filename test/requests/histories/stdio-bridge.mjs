/** An ACP program that connects its standard streams to a socket, where the test plays the agent. */
import { connect } from "node:net";

const socket = connect(process.argv[2]).on("close", () => process.exit());
process.stdin.pipe(socket).pipe(process.stdout);
