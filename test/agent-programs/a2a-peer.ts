/** Runs the A2A server as a program. It prints its address, and answers each `relay` with its next line of input. */
import { createInterface } from "node:readline";
import { startA2aServer } from "../agents/a2a/server.ts";

const server = await startA2aServer();
const lines = createInterface(process.stdin).on("close", server.stop)[Symbol.asyncIterator]();
server.hooks.relay = async () => (await lines.next()).value;
console.log(server.url);
