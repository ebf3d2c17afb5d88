/** Imports the code that records the spans of requests, starts tracing with the settings in its argument, and reports what that left. */
import { registerHooks } from "node:module";

let isLoaded = false;
registerHooks({
  resolve: (specifier, context, next) => {
    isLoaded ||= specifier.startsWith("@opentelemetry/");
    return next(specifier, context);
  },
});
await import("../../services/delivery/open-space.ts");
for (const file of ["run", "agent", "drivers/acp/driver", "drivers/model/driver"])
  await import(`../../services/manager/runner/${file}.ts`);
const { startTracing } = await import("../../shared/core/tracing/tracer.ts");
await startTracing("test", console.error, JSON.parse(process.argv[2]));
const variables = Object.keys(process.env).filter((name) => name.startsWith("OTEL_"));
console.log(JSON.stringify({ isLoaded, variables }));
