/** The process's tracer, if its environment asks for one. Only then are the OpenTelemetry libraries loaded. */
import { type CotalError, toCotalError } from "../contract/errors.ts";
import { exportProtocol } from "./settings.ts";
import type { Tracer } from "./types.ts";

let tracer: Tracer | undefined;

export const activeTracer = (): Tracer | undefined => tracer;

/**
 * The first call names the service. Wrong settings and failed exports go to `onError` and stop nothing, because the
 * variables may be meant for another program.
 */
export async function startTracing(service: string, onError: (error: CotalError) => void): Promise<void> {
  try {
    const protocol = exportProtocol(process.env);
    if (protocol === undefined) return;
    const { createOtlpTracer } = await import("./otlp.ts");
    tracer ??= createOtlpTracer(service, protocol, onError);
  } catch (thrown) {
    onError(toCotalError(thrown));
  }
}
