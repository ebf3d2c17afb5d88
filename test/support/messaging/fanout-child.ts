/**
 * Runs one group's fan-out writer as a process, optionally crashing at a durable step. Prints why each writer stopped.
 *
 * Arguments: the broker address, the step (0 for none) and the fault. `before` and `after` send SIGKILL. `stop` sends
 * SIGSTOP before that batch, which continues on SIGCONT.
 */
import { connect } from "@nats-io/transport-node";
import { createWakeSignal } from "../../../services/delivery/fanout/wake-signal.ts";
import { createRequests } from "../../../services/delivery/fanout/requests.ts";
import { writeGroup } from "../../../services/delivery/fanout/writer.ts";
import { enablePooledWrites } from "../../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { type Writer, createWriter } from "../../../shared/core/broker/storage/write.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";

const [server = "", step = "0", when = "before"] = process.argv.slice(2);
const nc = await connect({ servers: server });
// As on every connection of a daemon.
enablePooledWrites(nc);
const kill = (): void => {
  process.kill(process.pid, "SIGKILL");
};
const at = Number(step);
const moment = when === "after" ? "after" : "before";
const wakeSignal = createWakeSignal(nc, "main");
const stopping = new AbortController();
process.on("SIGTERM", () => {
  stopping.abort();
  wakeSignal.wake();
});
const stoppingAt = (step: number, writer: Writer): Writer => ({
  ...writer,
  effect: (run) => {
    if (writer.count() + 1 === step) process.kill(process.pid, "SIGSTOP");
    return writer.effect(run);
  },
});
const made = (): Writer => {
  if (when === "stop") return stoppingAt(at, createWriter({ nc }));
  return createWriter({ nc, crashAt: at === 0 ? undefined : { at, when: moment, kill } });
};
while (!stopping.signal.aborted) {
  const writer = made();
  const requests = createRequests(wakeSignal.wake);
  const parts = {
    nc,
    space: "main",
    group: 0,
    groups: 1,
    instanceId: `child${process.pid}`,
    writer,
    wakeSignal,
    requests,
  };
  try {
    await writeGroup({ ...parts, onEvent: () => undefined }, stopping.signal);
  } catch (thrown) {
    process.stdout.write(`${toCotalError(thrown).code}\n`);
    // Superseded: reclaim the marker as the daemon does, after giving the other writer time to finish.
    await new Promise((resolve) => setTimeout(resolve, 700));
  }
}
wakeSignal.stop();
await nc.close();
