/** Lets a daemon export traces. */
import type { Context } from "../daemon/lifecycle.ts";
import { activeTracer, startTracing } from "../tracing/tracer.ts";
import type { DaemonName } from "../trust/daemons.ts";

/** Await the result before opening a space. It never rejects. */
export function exportTraces(name: DaemonName, { log, releasers }: Context<unknown>): Promise<void> {
  releasers.push("the trace exporter", async () => activeTracer()?.flush());
  return startTracing(`cotal-${name}`, (err) => log.warn("Cannot export traces", { err }));
}
