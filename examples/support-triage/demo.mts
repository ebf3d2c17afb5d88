/** Handles four tickets at once. Run it with `node demo.mts`, and see docs/teams/support-triage.md. */
import { createInterface } from "node:readline";
import { startApp } from "./app.mts";

const TICKETS = ["Where is order 17?", "Order 18 broke. I want a refund.", "It has not arrived.", "Where is order 99?"];

async function askPerson(question: string): Promise<boolean> {
  console.log(`${question} [y/N]`);
  const input = createInterface({ input: process.stdin });
  const { value: answer = "" } = await input[Symbol.asyncIterator]().next();
  input.close();
  return /^y/i.test(String(answer));
}

console.log("Starting a temporary space…");
const app = await startApp();
process.once("SIGINT", () => void app.stop().finally(() => process.exit(130)));

await Promise.all(
  TICKETS.map(async (ticket) => {
    const reply = await app.handle(ticket, askPerson).catch((error: Error) => `Failed: ${error.message}`);
    console.log(`> ${ticket}\n  ${reply}`);
  }),
);
await app.stop();
