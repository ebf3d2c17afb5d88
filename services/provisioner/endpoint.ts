/**
 * Serves the `provisioner` endpoint. Other services register by calling it, so it writes its own registration directly.
 *
 * Invariant: its status says "ready" only once the endpoint is being served.
 */
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { awaitStopReport, serveBuiltin } from "../../shared/daemon/endpoint.ts";
import type { JoinedDaemon } from "../../shared/daemon/join.ts";
import { type SpaceScope, stopSignal } from "../../shared/daemon/scope.ts";
import { provisionerHandlers } from "./handlers.ts";
import type { SpaceContext } from "./context.ts";
import { type RecordWriterHooks, startRecordWriter } from "./endpoints/record-writer.ts";
import { registerInstance, writeStatus } from "./endpoints/instance-records.ts";
import { MAX_CHECKPOINT_BYTES } from "../../shared/checkpoints/contract/shapes.ts";
import { STATE_CLUSTER } from "../../shared/checkpoints/contract/commands.ts";
import { startStateWriter } from "./state-writer.ts";
import type { TimerHooks } from "./checkpoints/telemetry.ts";
import { anchorHandlers } from "./delegation/anchors.ts";
import { traitHandlers } from "./endpoints/traits.ts";
import { handleCheckHandlers } from "./delegation/handle-check.ts";
import type { Journal } from "./goal-store/context.ts";
import { poolHandlers } from "./pools/inspect.ts";
import { transferBucketHandlers } from "./agents/transfer-bucket.ts";
import { RETENTION_CLUSTER } from "../../shared/spaces/contract/retention.ts";
import { startRetention } from "./retention/start.ts";
import { ANCHOR_CLUSTER } from "../../shared/delegation/contract/anchor-commands.ts";
import { TRAIT_CLUSTER } from "../../shared/delegation/contract/traits.ts";
import { SERVICE_CLUSTER } from "../../shared/user-services/contract/commands.ts";
import { servedCommands } from "../../shared/profiles/command-rows.ts";
import type { BuiltinCluster } from "../../shared/endpoints/contract/builtin.ts";
import { SERVICE_HTTP_CLUSTER } from "../../shared/user-services/contract/http.ts";
import { exactHandlers } from "./delegation/exact.ts";

const namesOf = (...clusters: BuiltinCluster[]): string[] =>
  clusters.flatMap(({ commands }) => commands.map(({ name }) => name));

const OPERATOR_COMMANDS = servedCommands(EndpointName.Provisioner, "provisioner-desk");
const DAEMON_COMMANDS = ["daemon-enter", "daemon-credential", "pool-withdraw", ...namesOf(RETENTION_CLUSTER)];
const STATE_COMMANDS = namesOf(STATE_CLUSTER);
const OWN_LANES = [
  "target-check",
  ...namesOf(STATE_CLUSTER, ANCHOR_CLUSTER, TRAIT_CLUSTER, SERVICE_CLUSTER, SERVICE_HTTP_CLUSTER),
];

/** Each lane of commands has its own concurrency limit, so members cannot starve the operator (`desk`) or a daemon. */
export function provisionerLane(command: string): string {
  if (OPERATOR_COMMANDS.includes(command)) return "desk";
  if (OWN_LANES.includes(command)) return command;
  return DAEMON_COMMANDS.includes(command) ? "daemons" : "members";
}

export async function serveProvisioner(
  scope: SpaceScope,
  instance: JoinedDaemon & {
    /** A separate front account connection, on which the operator's commands are served. */
    readonly operatorFront: Connection;
    /** A store account connection with the `state-writer` profile, for checkpoints, anchors and traits. */
    readonly stateStore: Connection;
    readonly journal: Journal;
  },
  context: SpaceContext,
  hooks: RecordWriterHooks & { readonly timers?: TimerHooks },
): Promise<void> {
  const { instanceId, epoch } = instance.incarnation;
  const record = { endpoint: EndpointName.Provisioner, instanceId, owner: instance.me.principal.owner };
  const revision = await registerInstance(context, record);
  scope.onRenew(context.builtins.check);
  const report = (state: string) => writeStatus(context, record, { epoch, state, observedSpecRevision: revision });
  const recordWriter = startRecordWriter(context, hooks);
  scope.onStop(recordWriter.stop);
  await recordWriter.begun;
  const served = await serveBuiltin(scope, instance, {
    endpoint: record.endpoint,
    handlers: {
      ...provisionerHandlers(context, instanceId),
      ...handleCheckHandlers(context),
      ...exactHandlers(context),
      ...traitHandlers(context, instance.stateStore.nc),
      ...poolHandlers(instance.journal),
      ...transferBucketHandlers(context),
      ...startRetention(context, instance.journal, instance.stateStore.nc, stopSignal(scope)),
      ...anchorHandlers(context, instance.stateStore.nc),
      ...startStateWriter(scope, context, instance.stateStore.nc, hooks.timers),
    },
    maxRequestBytes: (command) => (STATE_COMMANDS.includes(command) ? MAX_CHECKPOINT_BYTES : Infinity),
    connectionFor: (command) => (OPERATOR_COMMANDS.includes(command) ? instance.operatorFront : instance.front).nc,
    lane: provisionerLane,
    registrationRevision: () => revision,
  });
  scope.onStop(async () => {
    await served.stop();
    await awaitStopReport(report("stopped"));
  });
  await report("ready");
  scope.onRegistered?.();
}
