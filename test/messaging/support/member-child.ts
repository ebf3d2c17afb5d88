/**
 * A durable channel member process. It prints each message with a monotonic timestamp before acknowledging it. `leave
 * CHANNEL` on standard input leaves a channel.
 *
 * Arguments: broker address, credential file, channels, ack wait and crash point. `before:3` sends SIGKILL before
 * printing the third message, `after:3` between printing and the ack, and `never` disables it.
 */
import { readFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { CotalError, connect } from "../../../shared/sdk/index.ts";

const [server = "", file = "", names = "", ackWaitMs = "0", die = "never"] = process.argv.slice(2);
const [when, at] = die.split(":");
const say = (what: object): void => void writeSync(1, `${JSON.stringify(what)}\n`);

const session = await connect({
  servers: [server],
  credentials: { kind: "static", text: readFileSync(file, "utf8") },
  presence: false,
  reconnect: { kind: "endless", baseMs: 50, capMs: 250 },
  limits: { ackWaitMs: Number(ackWaitMs) },
});

/** Joins and leaves are retried, because the daemon or broker may be down or crash. */
async function untilDone(ask: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await ask();
      return;
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}
async function leave(channel: string): Promise<void> {
  await untilDone(() => session.leave(channel));
  say({ left: channel });
}
createInterface({ input: process.stdin }).on("line", (line) => void leave(line.replace(/^leave /, "")));

let inbox = session.inbox();
await Promise.all(names.split(",").map((channel) => untilDone(() => session.join(channel, { replay: false }))));
say({ ready: true });
let count = 0;
for (; ; inbox = session.inbox()) {
  try {
    for await (const item of inbox) {
      count += 1;
      const isLast = count === Number(at);
      if (isLast && when === "before") process.kill(process.pid, "SIGKILL");
      say({ shown: item.id, at: String(process.hrtime.bigint()) });
      if (isLast) process.kill(process.pid, "SIGKILL");
      item.ack();
    }
    break;
  } catch (thrown) {
    // A restarted broker can be slow to answer pulls. The SDK reports that, and the reader may continue.
    if (!(thrown instanceof CotalError && thrown.code === "not-found")) throw thrown;
  }
}
