/** An SDK program that answers each message with the time at which it arrived. It runs with or without a manager. */
import { connect, managedAgent } from "cotal";

const [server, state] = process.argv.slice(2);
const options =
  server === undefined
    ? managedAgent()
    : { servers: [server], credentials: (await import("cotal/signed-in")).signedIn({ actor: "bare", state }) };
const session = await connect(options);
process.stdout.write("connected\n");
session.onItem(async (item) => {
  await session.dm(item.from.id, String(process.hrtime.bigint()));
});
process.on("SIGTERM", () => void session.close().then(() => process.exit(0)));
