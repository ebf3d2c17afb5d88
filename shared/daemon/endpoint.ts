/**
 * Serves a built-in endpoint and registers the instance with the provisioner.
 *
 * Invariants
 * 1. Serving never waits for registration, because the provisioner may itself be waiting for this service. Until the
 *    instance is registered, `describe` returns `unavailable` and all other commands work.
 * 2. Registration is retried until it succeeds. A stop is reported once, on a best-effort basis.
 */
import { waitAtMost } from "../core/async/wait.ts";
import { repeat } from "../core/async/retry.ts";
import { createCheckpoints } from "../checkpoints/client/checkpoints.ts";
import { type Call, callBuiltin } from "../endpoints/client/caller.ts";
import { builtinContract } from "../profiles/builtin-contracts.ts";
import type { EndpointName } from "../endpoints/contract/wire/names.ts";
import { createExecutor } from "../actions/server/executor.ts";
import { type ServeOptions, type ServedEndpoint, serveEndpoint } from "../endpoints/server/serve.ts";
import { daemonCalls } from "./calls.ts";
import { disconnectViaDelivery } from "./evictions.ts";
import type { JoinedDaemon } from "./join.ts";
import { heldBytes } from "./process/held-bytes.ts";
import { type Disconnect, createCallerLimits, maxRequestBytes } from "./request-limits.ts";
import { createRetryPace } from "./retry-pace.ts";
import type { SpaceScope } from "./scope.ts";
import { PROVISIONER_CLUSTER } from "../spaces/contract/provisioner.ts";

const STOP_DEADLINE_MS = 1_000;

export type DaemonEndpoint = {
  readonly endpoint: EndpointName;
  readonly maxGoals?: number;
  /** Disconnects a caller that floods the endpoint. */
  readonly disconnect?: Disconnect | undefined;
} & Pick<
  ServeOptions,
  | "handlers"
  | "instanceHandlers"
  | "connectionFor"
  | "lane"
  | "maxRequestBytes"
  | "checkTarget"
  | "guard"
  | "confirmRequester"
>;

/** Serves with the service's request limits and metrics. The caller registers the instance. */
export function serveBuiltin(
  scope: SpaceScope,
  instance: JoinedDaemon,
  options: DaemonEndpoint & Pick<ServeOptions, "registrationRevision">,
): Promise<ServedEndpoint> {
  const { space, concurrency, perCaller, onServed } = scope;
  const { front, incarnation, me } = instance;
  return serveEndpoint({
    ...options,
    ...incarnation,
    nc: front.nc,
    space,
    contract: builtinContract(options.endpoint),
    publicDescriptor: true,
    maxRequestBytes: (command) => maxRequestBytes(options.endpoint, command, options.maxRequestBytes?.(command)),
    callerLimits: createCallerLimits(scope, me.principal, options.disconnect ?? viaDelivery(scope, instance)),
    heldBytes,
    concurrency,
    perCaller,
    onServed,
    now: () => performance.now(),
  });
}

/** Disconnects callers through the delivery service. Only the daemons that write the ledger may request that. */
function viaDelivery({ daemon, space }: SpaceScope, { front, me }: JoinedDaemon): Disconnect | undefined {
  if (daemon !== "auth" && daemon !== "provisioner") return undefined;
  let call: Call | undefined;
  return disconnectViaDelivery(() => (call ??= daemonCalls(front, space, me)));
}

export async function serveAndRegister(
  scope: SpaceScope,
  instance: JoinedDaemon,
  options: DaemonEndpoint,
): Promise<ServedEndpoint> {
  const call = daemonCalls(instance.front, scope.space, instance.me);
  const report = async (state: "ready" | "stopped", deadlineMs: number): Promise<number> => {
    const args = { endpoint: options.endpoint, ...instance.incarnation, state };
    return (await callBuiltin(call, PROVISIONER_CLUSTER, "register", args, { deadlineMs })).registrationRevision;
  };
  const stopping = new AbortController();
  let revision: number | undefined;
  const register = (): Promise<void> => {
    const { delay, deadlineMs } = createRetryPace();
    return repeat({ delay, signal: stopping.signal }, async () => {
      revision = await report("ready", deadlineMs()).catch(() => undefined);
      if (revision === undefined) return undefined;
      scope.onRegistered?.();
      return "done";
    });
  };
  const served = await serveBuiltin(scope, instance, { ...options, registrationRevision: () => revision });
  const stopActions = serveActions(scope, instance, options, call, register());
  return {
    stop: async () => {
      stopping.abort();
      await Promise.all([served.stop(), stopActions()]);
      if (revision !== undefined && instance.front.isUp()) await awaitStopReport(report("stopped", STOP_DEADLINE_MS));
    },
  };
}

/** Runs the endpoint's journal commands, if it has any, once it is registered. Returns the function that stops it. */
function serveActions(
  { space, log }: SpaceScope,
  { front, incarnation }: JoinedDaemon,
  options: DaemonEndpoint,
  call: Call,
  registered: Promise<void>,
): () => Promise<void> {
  const checkpoints = createCheckpoints({ call, endpoint: options.endpoint, ...incarnation });
  const executor = createExecutor({
    ...options,
    ...incarnation,
    space,
    checkpoints,
    contract: builtinContract(options.endpoint),
    onFault: (err) => log.warn("Cannot store a goal's state or progress", { err }),
  });
  void registered.then(() => executor?.attach(front.nc));
  return async () => {
    await executor?.stop();
    checkpoints.close();
  };
}

/** Waits briefly and ignores failure: a stale "ready" record is harmless, but a blocked shutdown is not. */
export async function awaitStopReport(report: Promise<unknown>): Promise<void> {
  await waitAtMost(
    report.catch(() => undefined),
    STOP_DEADLINE_MS,
  );
}
