/** Lets a daemon export traces. */
import type { Context } from "./process/lifecycle.ts";
import { activeTracer, startTracing } from "../core/tracing/tracer.ts";
import type { DaemonName } from "../identity/keys/daemons.ts";

/** Await the result before opening a space. It never rejects. */
export function exportTraces(name: DaemonName, { log, releasers }: Context<unknown>): Promise<void> {
  releasers.push("the trace exporter", async () => activeTracer()?.flush());
  return startTracing(`cotal-${name}`, (err) => log.warn("Cannot export traces", { err }));
}
