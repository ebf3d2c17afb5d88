/**
 * Runs agents on a remote manager. It uses the same code as the space's managers, with `relay` in place of the store.
 */
import { randomBytes } from "node:crypto";
import { EventEmitter, setMaxListeners } from "node:events";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { createCaller } from "../../../shared/endpoints/client/caller.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { PeerAnswer } from "../../../shared/agents/contract/manager-shapes.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { instancePrincipal } from "../../../shared/identity/rows/endpoints.ts";
import { AUTHORITY_DEADLINE_MS, type Registration } from "../../../shared/identity/contract/authorities.ts";
import { REMOTE_CLUSTER } from "../../../shared/agents/contract/remote.ts";
import { attachOperation } from "../attach/sessions.ts";
import { agentError, shuttingDownError } from "../errors.ts";
import type { HostApi } from "../host-api.ts";
import { type HostedAgents, hostAgents } from "../host/agents.ts";
import { retireAndReleaseName, agentIdOf } from "../host/claims.ts";
import type { HostContext, HostSettings } from "../host/context.ts";
import { REPAIR_MS, repeatMaintenance } from "../host/maintenance.ts";
import { hostOperations } from "../host/operations.ts";
import { RELAY_OPERATIONS, type Relay, type RelayOperation, type RelayResult } from "../relay/api.ts";
import { relayedServices, relayedSessions } from "../relay/client.ts";
import { NO_TELEMETRY } from "../telemetry.ts";
import type { LinkOptions } from "./link.ts";
import { activateOnDemand } from "../host/activator.ts";
import { APPLICATION } from "../application.ts";
import { openHost } from "../extension.ts";

export type HostingOptions = Pick<LinkOptions, "broker"> & {
  readonly space: string;
  readonly settings: HostSettings;
  readonly log: Log;
  /** Why the manager is degraded, or `undefined` if it is not. */
  readonly problem: () => CotalError | undefined;
};

export type Hosting = {
  readonly operations: HostApi;
  /** Continues on a new connection. */
  readonly use: (connection: Connection, registration: Registration) => void;
  readonly close: HostedAgents["close"];
};

/** These operations precede the start of an agent's process, so a degraded manager refuses them. */
const START_OPERATIONS: readonly RelayOperation[] = ["enrol", "takeOver"];

/** Returns a function that asks the space's own manager to perform an operation for this remote manager. */
export function relayOn(
  { nc, inboxPrefix }: Connection,
  space: string,
  { owner, instanceId, epoch }: Registration,
): Relay {
  addBuiltinEndpoint(EndpointName.Manager, REMOTE_CLUSTER);
  const caller = { principal: instancePrincipal(owner, instanceId), uid: instanceId };
  const call = createCaller({
    nc,
    space,
    caller,
    name: "manager",
    inboxPrefix,
    denials: watchDenials(nc),
    random: randomBytes,
  });
  return async <N extends RelayOperation>(operation: N, args: unknown) => {
    const { data } = await call(
      EndpointName.Manager,
      "relay",
      { operation, args, epoch },
      { deadlineMs: AUTHORITY_DEADLINE_MS },
    );
    return RELAY_OPERATIONS[operation][1].parse(PeerAnswer.parse(data).result) as RelayResult<N>;
  };
}

export function startRemoteHosting(options: HostingOptions, first: Connection, registration: Registration): Hosting {
  const { space, broker, settings, log, problem } = options;
  const [closing, presence] = [new AbortController(), new EventEmitter()];
  setMaxListeners(0, closing.signal);
  const presenceOf = (who: string): string => kvKey(spaceNames(space).bucket.presence, who);
  const executor = { instanceId: registration.instanceId, processEpoch: registration.epoch };
  let current: { readonly connection: Connection; readonly relay: Relay };
  const use: Hosting["use"] = (connection, latest) => {
    current = { connection, relay: relayOn(connection, space, latest) };
    executor.processEpoch = latest.epoch;
    connection.nc.subscribe(presenceOf(`${latest.owner}.*`), {
      callback: (error, message) => {
        if (error === null) presence.emit(message.subject);
      },
    });
  };
  use(first, registration);
  const relay: Relay = async (operation, args) => {
    if (current.connection.isUp() && !(problem() && START_OPERATIONS.includes(operation)))
      return current.relay(operation, args);
    throw notExecuted(ErrorCode.Unavailable, "the manager is degraded", "see cotal manager list");
  };
  const { context, start } = openHost(APPLICATION?.open(undefined)(space), settings, {
    ...relayedServices(relay, closing.signal),
    ...broker,
    space,
    log,
    executor,
    telemetry: NO_TELEMETRY,
    closing: closing.signal,
    onceOnline: (who, listener) => {
      presence.once(presenceOf(dotForm(who)), listener);
      return () => void presence.off(presenceOf(dotForm(who)), listener);
    },
  });
  const agents = hostAgents(context);
  const { attach, closed } = attachOperation(
    (login) => openConnection({ ...broker, ...login }),
    agents,
    relayedSessions(relay),
  );
  void activateOnDemand(context, agents, () => relay("pools", null));
  void repeatMaintenance(context, REPAIR_MS, async () => {
    context.transcripts.removeIdle();
    context.uploads.removeIdle();
    if (problem() === undefined) await tidyUp(context, agents, relay);
  });
  return {
    operations: withDegradedState({ ...hostOperations(context, agents, start(agents)), attach }, agents, problem),
    use,
    close: async (processes) => {
      closing.abort(shuttingDownError());
      await Promise.all([agents.close(processes), closed()]);
    },
  };
}

/**
 * Marks launches as settled once their spawn goals have a result, and releases agent names that were claimed just
 * before a crash and so have no agent record on this machine.
 */
async function tidyUp(context: HostContext, agents: HostedAgents, relay: Relay): Promise<void> {
  await agents.settleLaunches();
  const hosted = new Set(agents.all().map(({ record }) => record.name));
  for (const name of (await relay("ownNames", null)).filter((held) => !hosted.has(held))) {
    await agents.exclusively(async () => {
      const row = await relay("readName", name);
      if (row?.manager === context.executor.instanceId && !context.files.has(row.agentId))
        await retireAndReleaseName(context, row);
    });
  }
}

/** A degraded manager keeps serving its agents, but starts and restarts none. */
function withDegradedState(local: HostApi, agents: HostedAgents, problem: HostingOptions["problem"]): HostApi {
  const assertHealthy = (): void => {
    const cause = problem();
    if (cause === undefined) return;
    throw agentError("down", {
      code: ErrorCode.Unavailable,
      message: `the manager is degraded: ${cause.message}`,
      next: cause.next,
    });
  };
  return {
    ...local,
    offer: async (goal) => {
      // A missing persona is the more useful error, because the spawn may be meant for another manager.
      const offer = await local.offer(goal);
      assertHealthy();
      return offer;
    },
    launch: (goal) => {
      if (agents.get(agentIdOf(goal)) === undefined) assertHealthy();
      return local.launch(goal);
    },
    control: (args) => {
      if (args.action.startsWith("restart")) assertHealthy();
      return local.control(args);
    },
    planUpdate: (args) => {
      assertHealthy();
      return local.planUpdate(args);
    },
  };
}
