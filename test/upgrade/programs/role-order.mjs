/** Sends a role three requests, and prints the order in which they finish. Arguments: SERVER [ROLE_HELD]. */
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "cotal";
import { signedIn } from "cotal/signed-in";

const OPERATIONS = ["create", "update", "delete"];
const MAX_WAIT_MS = 5000;

const [server, roleHeld] = process.argv.slice(2);
const limits = roleHeld === undefined ? {} : { roleHeld: Number(roleHeld) };
const shop = await connect({ servers: [server], credentials: signedIn({ actor: "shop" }) });
const store = await connect({ servers: [server], credentials: signedIn({ actor: "store" }), role: "records", limits });
for (const operation of OPERATIONS) await shop.ask("records", operation);

const finished = [];
store.onItem(
  async ({ text }) => {
    // Each waits for the later ones, so they finish in reverse if they run together.
    const later = OPERATIONS.slice(OPERATIONS.indexOf(text) + 1);
    const deadline = Date.now() + MAX_WAIT_MS;
    while (Date.now() < deadline && !later.every((operation) => finished.includes(operation))) await sleep(20);
    finished.push(text);
  },
  { concurrency: 8 },
);
while (finished.length < OPERATIONS.length) await sleep(20);
console.log(finished.join(", "));
await Promise.all([shop.drain(), store.drain()]);
