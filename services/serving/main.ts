/** The serving gateway: accepts signed commands over HTTP, passes them to endpoints and records their outcomes. */
import { setFlagsFromString } from "node:v8";
import { refuse } from "../../shared/serving/contract/refusals.ts";
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
import { spacesWithKeys } from "../../shared/identity/keys/daemon-folder.ts";
import { servingConfig } from "./config.ts";
import { listen } from "./gateway/listen.ts";
import type { Realm } from "./gateway/realm.ts";
import { openSpace } from "./open-space.ts";
import { gatewayTelemetry, processorTelemetry } from "./telemetry.ts";

// Limits memory use. Finished requests end up in V8's old generation, which can otherwise grow to 4x its live size.
setFlagsFromString("--heap-growing-percent=50");

void runSpaceDaemon("serving", servingConfig, (context) => {
  const { values } = context;
  const realms = new Map<string, Realm>();
  // While one of these spaces is not open, its requests get `unavailable`, which tells callers to retry.
  const expected = new Set([...values.spaces, ...spacesWithKeys(values.keys)]);
  const realm = (name: string): Realm => {
    const found = realms.get(name);
    if (found === undefined) throw refuse(expected.has(name) ? "unavailable" : "unknown_service");
    return found;
  };
  const gateway = listen(values, { realm, telemetry: gatewayTelemetry(context) });
  gateway.catch(context.end);
  const closed = new Promise((resolve) => context.stopping.addEventListener("abort", resolve))
    .then(async () => (await gateway).close())
    .catch(() => undefined);

  const telemetry = processorTelemetry(context);
  return async (scope) => {
    expected.add(scope.space);
    // At shutdown, keep the space's connections until waiting requests have been answered.
    scope.onStop(() => (context.stopping.aborted ? closed : undefined));
    return openSpace(scope, { ...values, url: (await gateway).url, telemetry: telemetry(scope.space), realms });
  };
});
