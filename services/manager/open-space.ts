/**
 * Opens one space for the manager.
 *
 * Invariants
 * 1. The instance id is stored with the agents' records, and a file lock admits one process to both. A lease is not
 *    used, because losing the broker must not cost a manager its agents.
 * 2. Agents are stopped only when the process shuts down. If the space is merely reopened, they are adopted again.
 */
import { randomBytes } from "node:crypto";
import { setMaxListeners } from "node:events";
import { join, resolve } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { pollInterval } from "../../shared/async/timings.ts";
import { pause } from "../../shared/async/wait.ts";
import { createCheckpoints } from "../../shared/client/checkpoints/checkpoints.ts";
import { callOn } from "../../shared/client/rpc/caller.ts";
import { type Rail, createRail } from "../../shared/client/rpc/rail.ts";
import { watchDenials } from "../../shared/client/session/denials.ts";
import { kvKey } from "../../shared/protocol/base/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../shared/protocol/base/errors.ts";
import { spaceNames } from "../../shared/protocol/base/names.ts";
import { dotForm } from "../../shared/protocol/base/principals.ts";
import { Plane } from "../../shared/protocol/base/subjects.ts";
import { EndpointName } from "../../shared/protocol/endpoint/names.ts";
import { serveAndRegister } from "../../shared/service/endpoint.ts";
import { type ServiceInstance, joinWithoutKeys, summarise } from "../../shared/service/join.ts";
import { createLiveness } from "../../shared/service/liveness.ts";
import { agentIdentities } from "../../shared/service/managed-identities.ts";
import type { OpenedSpace } from "../../shared/service/run.ts";
import type { SpaceScope } from "../../shared/service/scope.ts";
import { FIRST_EXCHANGE_PORT } from "../../shared/trust/exchange-port.ts";
import { tryLock } from "../../shared/trust/file-lock.ts";
import { readOrCreateUid } from "../../shared/trust/folder.ts";
import type { ManagerSettings } from "./config.ts";
import { shuttingDownError } from "./errors.ts";
import { agentFiles } from "./host/agent-files.ts";
import { hostAgents } from "./host/agents.ts";
import type { HostContext } from "./host/context.ts";
import { hostOperations } from "./host/operations.ts";
import { agentUsers } from "./host/users.ts";
import { createCatalog } from "./personas/catalog.ts";
import type { RoutingContext } from "./routing/access.ts";
import { despawnChildren, managerHandlers } from "./routing/commands.ts";
import { createFleet } from "./routing/fleet.ts";
import { orphanRepair } from "./routing/orphans.ts";
import { type SharedState, sharedState } from "./shared-state.ts";
import type { Telemetry } from "./telemetry.ts";
import { attachHandlers } from "./attach/command.ts";
import { sessionGrants } from "./attach/grants.ts";
import { attachOperation } from "./attach/sessions.ts";
import { activateOnDemand } from "./host/activator.ts";
import { readPools } from "../../shared/client/goals/pools.ts";

const SAMPLE_MS = pollInterval(5000);
const REPAIR_MS = pollInterval(40_000);
const MAX_REQUEST_BYTES = 256 * 1024;

export async function openSpace(
  scope: SpaceScope,
  templates: ManagerSettings,
  telemetry: Telemetry,
): Promise<OpenedSpace> {
  const settings = settingsFor(scope.space, templates);
  const onDisconnect: (() => void)[] = [];
  const instance = await joinWithoutKeys(scope, "supervisor", {
    instanceId: lockInstance(scope, settings.data),
    onFrontStatus: ({ type }) => {
      if (type === "down") for (const listener of onDisconnect) listener();
    },
  });
  const routing = startHosting(scope, instance, sharedState(instance.store.nc, scope.space), settings, telemetry);
  const served = await serveAndRegister(scope, instance, {
    endpoint: EndpointName.Manager,
    handlers: { ...managerHandlers(routing), ...attachHandlers(routing) },
    lane: (command) => (command === "peer" ? "peers" : "clients"),
    maxRequestBytes: () => MAX_REQUEST_BYTES,
  });
  scope.onStop(served.stop);
  const liveness = createLiveness({
    nc: instance.front.nc,
    space: scope.space,
    plane: Plane.Manager,
    random: randomBytes,
    verdict: () => Promise.resolve(instance.store.isUp() ? "bound" : "unbound"),
    onDropped: (reason) => scope.log.debug("Dropped a liveness probe", { reason }),
  });
  liveness.bind();
  onDisconnect.push(liveness.disconnected);
  scope.onStop(liveness.unbind);
  return { summary: { ...summarise(instance), workspace: settings.workspace, personas: settings.personas } };
}

function settingsFor(space: string, templates: ManagerSettings): ManagerSettings {
  const fill = (template: string): string => template.replaceAll("{space}", space);
  const workspace = resolve(fill(templates.workspace));
  const personas = resolve(workspace, fill(templates.personas));
  const port = FIRST_EXCHANGE_PORT + templates.spaces.indexOf(space);
  const exchange = fill(templates.exchange).replace("{port}", String(port));
  return { ...templates, workspace, personas, data: resolve(fill(templates.data)), exchange };
}

/** Returns the instance id. */
function lockInstance(scope: SpaceScope, data: string): string {
  const release = tryLock(join(data, "lock"));
  if (release === undefined) {
    throw notExecuted(
      ErrorCode.Conflict,
      `another manager is using ${data}`,
      "give each manager its own COTAL_MANAGER_DATA",
    );
  }
  scope.onClose(release);
  return readOrCreateUid(join(data, "instance"));
}

/** Recovers the stored agents and starts the background work. */
function startHosting(
  scope: SpaceScope,
  instance: ServiceInstance,
  state: SharedState,
  settings: ManagerSettings,
  telemetry: Telemetry,
): RoutingContext {
  const { space, servers, log } = scope;
  const { instanceId, epoch } = instance.incarnation;
  const rail = railOf(space, instance);
  const closing = new AbortController();
  setMaxListeners(0, closing.signal);
  const context: HostContext = {
    ...settings,
    space,
    servers,
    log,
    state,
    telemetry,
    executor: { instanceId, processEpoch: epoch },
    files: agentFiles(settings.data, log),
    users: settings.homes === undefined ? undefined : agentUsers(resolve(settings.homes)),
    catalog: createCatalog([join(settings.data, "personas"), settings.personas], state),
    identities: agentIdentities(callOn(rail)),
    checkpoints: createCheckpoints({ call: callOn(rail), endpoint: EndpointName.Manager, instanceId, epoch }),
    onceOnline: presenceWatch(instance.front.nc, space),
    despawnChildren: (parent) => despawnChildren(routing, parent),
    closing: closing.signal,
  };
  const agents = hostAgents(context);
  const grants = sessionGrants(context, callOn(rail));
  const attach = attachOperation(scope, instance.me.uid, agents, grants);
  const routing = { ...context, fleet: createFleet(context, { ...hostOperations(context, agents), attach }, rail) };
  scope.onStop(() => {
    closing.abort(shuttingDownError());
    context.checkpoints.close();
    return agents.close(scope.signal.aborted ? "stop" : "keep");
  });
  void activateOnDemand(context, agents, () => readPools(callOn(rail)));
  void repeat(context, REPAIR_MS, orphanRepair(context, agents, routing.fleet));
  void repeat(context, SAMPLE_MS, () => {
    telemetry.sample(
      agents.all().map((agent) => agent.info()),
      settings.capacity,
    );
    return agents.settleLaunches();
  });
  return routing;
}

function railOf(space: string, { front: { nc, inboxPrefix }, me }: ServiceInstance): Rail {
  const name = me.principal.actor;
  return createRail({ nc, space, caller: me, name, inboxPrefix, denials: watchDenials(nc), random: randomBytes });
}

function presenceWatch(nc: NatsConnection, space: string): HostContext["onceOnline"] {
  return (who, listener) => {
    const subject = kvKey(spaceNames(space).bucket.presence, dotForm(who));
    const subscription = nc.subscribe(subject, { max: 1, callback: (error) => void (error === null && listener()) });
    return () => subscription.unsubscribe();
  };
}

async function repeat({ closing, log }: HostContext, intervalMs: number, task: () => Promise<void>): Promise<void> {
  while (!closing.aborted) {
    try {
      await task();
    } catch (err) {
      if (!closing.aborted) log.warn("Periodic maintenance failed; retrying later", { err });
    }
    await pause(intervalMs, closing);
  }
}
