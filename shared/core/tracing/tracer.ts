/** The process's tracer, if its environment asks for one. Only then are the OpenTelemetry libraries loaded. */
import { type CotalError, toCotalError } from "../contract/errors.ts";
import { exportProtocol } from "./settings.ts";
import type { Tracer } from "./types.ts";

let tracer: Tracer | undefined;

export const activeTracer = (): Tracer | undefined => tracer;

export type TracingVariables = Readonly<Record<string, string | undefined>>;

/** The settings with which another process traces as this one does, or undefined if this one does not. They can be secret. */
export function tracingVariables(): TracingVariables | undefined {
  return tracer && Object.fromEntries(Object.entries(process.env).filter(([name]) => name.startsWith("OTEL_")));
}

/**
 * The first call names the service. Wrong settings and failed exports go to `onError` and stop nothing, because the
 * variables may be meant for another program. `variables` are for a process that has none in its environment.
 */
export async function startTracing(
  service: string,
  onError: (error: CotalError) => void,
  variables: TracingVariables = {},
): Promise<void> {
  try {
    const protocol = exportProtocol({ ...process.env, ...variables });
    if (protocol === undefined) return;
    const { createOtlpTracer } = await import("./otlp.ts");
    tracer ??= withVariables(variables, () => createOtlpTracer(service, protocol, onError));
  } catch (thrown) {
    onError(toCotalError(thrown));
  }
}

/** The OpenTelemetry SDK reads only `process.env`. The variables do not stay there, so that no child process inherits them. */
function withVariables<T>(variables: TracingVariables, read: () => T): T {
  Object.assign(process.env, variables);
  try {
    return read();
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
  }
}
