/** The A2A server: serves the agents, roles and workflows that its spaces publish. */
import { setFlagsFromString } from "node:v8";
import { whenAborted } from "../../shared/core/async/wait.ts";
import { SPACE_TOKEN } from "../../shared/core/contract/grammar.ts";
import { workTimeOf } from "../../shared/daemon/process/drain.ts";
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
import { isClosed } from "../../shared/identity/keys/closed-spaces.ts";
import { spacesWithKeys } from "../../shared/identity/keys/daemon-folder.ts";
import { DEFAULT_SPACE } from "../../shared/local/state-folder.ts";
import { a2aConfig } from "./config.ts";
import type { Site } from "./http/routes.ts";
import { startServer } from "./http/server.ts";
import { openSpace } from "./open-space.ts";
import { a2aTelemetry } from "./telemetry.ts";

// Limits memory use. Finished calls end up in V8's old generation, which can otherwise grow to 4x its live size.
setFlagsFromString("--heap-growing-percent=50");

void runSpaceDaemon("a2a", a2aConfig, (context) => {
  const { values, health, stopping } = context;
  const telemetry = a2aTelemetry(context);
  const sites = new Map<string, Site>();
  const expected = new Set([...values.spaces, ...spacesWithKeys(values.keys)]);
  const listening = startServer(values, {
    sites,
    telemetry,
    defaultSpace: values.spaces.find((space) => SPACE_TOKEN.test(space)) ?? DEFAULT_SPACE,
    isExpected: (space) => expected.has(space) && !isClosed("a2a", values.keys, space),
  });
  listening.catch(context.end);
  const drained = whenAborted(stopping)
    .then(async () => (await listening).drain(workTimeOf(values.drainMs)))
    .catch(() => undefined);

  return async (scope) => {
    expected.add(scope.space);
    // At shutdown, keep the space's connections until the open calls have ended.
    scope.onStop(() => (stopping.aborted ? drained : undefined));
    return openSpace(scope, { settings: values, server: await listening, sites, health, telemetry });
  };
});
