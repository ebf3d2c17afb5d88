/**
 * An agent that echoes direct messages and greets anyone who mentions it.
 *
 *     node examples/echo-agent.ts
 *
 * It runs as the signed-in user's actor `echo`. To use a credentials file instead:
 *
 *     cotal mint --owner acme --actor echo --subscribe general --publish general --out echo.creds
 *     node examples/echo-agent.ts nats://127.0.0.1:4222 echo.creds
 */
import { connect } from "cotal";
import { signedIn } from "cotal/signed-in";

const [server = "nats://127.0.0.1:4222", file] = process.argv.slice(2);
const credentials = file === undefined ? signedIn({ actor: "echo" }) : ({ kind: "static", file } as const);

const session = await connect({ servers: [server], credentials });
await session.join("general");
console.log(`${session.me.id} is here`);

process.once("SIGINT", () => void session.drain());
process.once("SIGTERM", () => void session.drain());

for await (const item of session.inbox()) {
  // Do not answer messages replayed from history.
  if (item.historical) continue;
  if (item.kind === "dm") await session.dm(item.from.id, `you said: ${item.text}`, { replyTo: item.id });
  if (item.kind === "chat" && item.mentions.includes(session.me.name)) {
    await session.send(item.channel, `hello, ${item.from.name}`, { replyTo: item.id });
  }
}
