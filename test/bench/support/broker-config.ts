/** Changes the broker's configuration in a space under `cotal up`. */
import { readFileSync, writeFileSync } from "node:fs";
import { freePort } from "../../support/broker/nats-server.ts";
import type { LocalSpace } from "../../support/spaces/local-space.ts";
import { until } from "../../support/until.ts";

type Space = Pick<LocalSpace, "pid" | "run">;

/** The launcher restarts a broker that exits, with the same configuration file. */
export async function restartBrokerWith(space: Space, edit: (config: string) => string): Promise<void> {
  const pid = space.pid("broker");
  const args = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
  const file = args.find((arg) => arg.endsWith(".conf"));
  const config = edit(readFileSync(file, "utf8"));
  writeFileSync(file, config);
  process.kill(pid, "SIGTERM");
  const isBack = async () => space.pid("broker") !== pid && (await space.run("doctor")).code === 0;
  await until("the space is back", isBack, 60_000);
  if (readFileSync(file, "utf8") !== config) throw new Error("the broker's configuration was replaced");
}

/** Restarts the broker with Go's profiler. The result returns the bytes on its heap, after a garbage collection. */
export async function watchBrokerHeap(space: Space): Promise<() => Promise<number>> {
  const port = await freePort();
  await restartBrokerWith(space, (config) => `${config}\nprof_port: ${port}\n`);
  const profile = async () => (await fetch(`http://127.0.0.1:${port}/debug/pprof/heap?gc=1&debug=1`)).text();
  return async () => {
    // Pooled buffers survive one collection.
    await profile();
    return Number(/^# HeapAlloc = (\d+)$/m.exec(await profile())[1]);
  };
}
