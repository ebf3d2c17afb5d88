/**
 * An SDK program that holds a role. Its arguments are the SDK's file and a mode. It answers `hold FILE` once that file
 * exists, `question` with a question, and `ask AGENT TEXT` with that agent's answer. It logs each `hold` to `held`.
 */
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const [sdk, mode, outside] = process.argv.slice(2);
const { connect, managedAgent } = await import(sdk);
/** In the mode `outside`, no manager has started the program, and it signs in to a local space. */
async function ownOptions({ module, state, servers, role }) {
  return { servers, role, credentials: (await import(module)).signedIn({ actor: role, state }) };
}
const { runnerSocket, ...withoutLink } = mode === "outside" ? await ownOptions(JSON.parse(outside)) : managedAgent();
// The SDK of version 0.7.0 has no link to the runner.
const session = await connect(mode === "unlinked" ? withoutLink : { ...withoutLink, runnerSocket });

async function answer({ text, ask }) {
  if (mode === "fails") throw new Error("wrong API key");
  const [command, argument, ...rest] = text.split(" ");
  if (command === "question") return { state: "needs-input", text: "Which order?" };
  if (command === "ask") return (await ask({ agent: argument }, rest.join(" "))).text;
  if (command === "slow") await sleep(Number(argument));
  if (command !== "hold") return text;
  appendFileSync("held", `${argument}\n`);
  while (!existsSync(argument)) await sleep(20);
  return "done";
}

if (mode !== "deaf") session.onRequest(answer, { concurrency: 4 });
if (mode === "exits") setTimeout(() => process.exit(1), 300);
process.once("SIGTERM", () => void session.drain());
await session.closed;
process.exit();
