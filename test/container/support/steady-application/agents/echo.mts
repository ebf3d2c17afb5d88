import { connect, managedAgent } from "cotal";

const session = await connect(managedAgent());
session.onRequest(({ text }) => `version 1: ${text}`, { concurrency: 4 });
process.once("SIGTERM", () => void session.drain());
const error = await session.closed;
if (error !== undefined) throw error;
