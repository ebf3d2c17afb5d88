/**
 * Connects one of the space's own (not remote) managers, and builds its clients for the store and other daemons.
 */
import { randomBytes } from "node:crypto";
import { setMaxListeners } from "node:events";
import { resolve } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { readProjectRecord } from "../../shared/agents/files/project-record.ts";
import { type Checkpoints, createCheckpoints } from "../../shared/checkpoints/client/checkpoints.ts";
import { callBuiltin, callOn } from "../../shared/endpoints/client/caller.ts";
import { type RequestTransport, createTransport } from "../../shared/endpoints/client/transport.ts";
import { watchDenials } from "../../shared/core/broker/connection/denials.ts";
import { kvKey } from "../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { type JoinedDaemon, joinWithoutKeys } from "../../shared/daemon/join.ts";
import { agentIdentities } from "../../shared/daemon/managed-identities.ts";
import type { SpaceScope } from "../../shared/daemon/scope.ts";
import { FIRST_EXCHANGE_PORT } from "../../shared/identity/keys/exchange-port.ts";
import { DELIVERY_CLUSTER } from "../../shared/messaging/contract/delivery.ts";
import type { ManagerSettings } from "./config.ts";
import { shuttingDownError } from "./errors.ts";
import type { HostContext } from "./host/context.ts";
import { claimInstance } from "./instance.ts";
import { type SharedState, sharedState } from "./shared-state.ts";
import { addedPort } from "../../shared/identity/keys/added-spaces.ts";

export type JoinedSpace = {
  readonly settings: ManagerSettings;
  /** False if the manager was created with the execution mode `forward` or `none`. */
  readonly runsAgents: boolean;
  readonly instance: Awaited<ReturnType<typeof joinWithoutKeys>>;
  readonly transport: RequestTransport;
  readonly services: Pick<
    HostContext,
    "space" | "servers" | "log" | "executor" | "identities" | "onceOnline" | "unread" | "closing"
  > & {
    readonly state: SharedState;
    readonly checkpoints: Checkpoints;
  };
};

/** `onDisconnect` is called whenever the connection to the front account is lost. */
export async function joinSpace(
  scope: SpaceScope,
  settingsTemplate: ManagerSettings,
  onDisconnect?: () => void,
): Promise<JoinedSpace> {
  const { space, servers, log } = scope;
  const settings = settingsFor(space, settingsTemplate);
  const { instanceId, runsAgents } = await claimInstance(scope, settings);
  const instance = await joinWithoutKeys(scope, "supervisor", {
    instanceId,
    onFrontStatus: ({ type }) => {
      if (type === "down") onDisconnect?.();
    },
  });
  const { epoch } = instance.incarnation;
  const transport = transportOf(space, instance);
  const checkpoints = createCheckpoints({ call: callOn(transport), endpoint: EndpointName.Manager, instanceId, epoch });
  const closing = new AbortController();
  setMaxListeners(0, closing.signal);
  scope.onStop(() => {
    closing.abort(shuttingDownError());
    checkpoints.close();
  });
  const services: JoinedSpace["services"] = {
    space,
    servers,
    log,
    checkpoints,
    executor: { instanceId, processEpoch: epoch },
    state: sharedState(instance.store.nc, space),
    identities: agentIdentities(callOn(transport)),
    unread: (args) => callBuiltin(callOn(transport), DELIVERY_CLUSTER, "unread", args),
    onceOnline: presenceWatch(instance.front.nc, space),
    closing: closing.signal,
  };
  return { settings, runsAgents, instance, transport, services };
}

/** Fills in the placeholders `{space}` and `{port}`, and makes the paths absolute. */
export function settingsFor(space: string, settingsTemplate: ManagerSettings): ManagerSettings {
  const fill = (template: string): string => template.replaceAll("{space}", space);
  const project =
    settingsTemplate.project === undefined ? undefined : readProjectRecord(fill(settingsTemplate.project));
  const workspace = project?.directory ?? resolve(fill(settingsTemplate.workspace));
  const personas = resolve(workspace, fill(settingsTemplate.personas));
  // The port of this space's loopback exchange.
  const port =
    addedPort("manager", settingsTemplate.keys, space) ?? FIRST_EXCHANGE_PORT + settingsTemplate.spaces.indexOf(space);
  const exchange = fill(settingsTemplate.exchange).replace("{port}", String(port));
  const worktreeRoot = settingsTemplate.worktreeRoot && resolve(fill(settingsTemplate.worktreeRoot));
  return {
    ...settingsTemplate,
    workspace,
    personas,
    teamPersonas: settingsTemplate.teamPersonas && resolve(fill(settingsTemplate.teamPersonas)),
    worktreeRoot,
    variablesFile: settingsTemplate.variablesFile && fill(settingsTemplate.variablesFile),
    data: resolve(fill(settingsTemplate.data)),
    exchange,
  };
}

function transportOf(space: string, { front: { nc, inboxPrefix }, me }: JoinedDaemon): RequestTransport {
  const name = me.principal.actor;
  return createTransport({ nc, space, caller: me, name, inboxPrefix, denials: watchDenials(nc), random: randomBytes });
}

function presenceWatch(nc: NatsConnection, space: string): HostContext["onceOnline"] {
  return (who, listener) => {
    const subject = kvKey(spaceNames(space).bucket.presence, dotForm(who));
    const subscription = nc.subscribe(subject, {
      max: 1,
      callback: (error) => {
        if (error === null) listener();
      },
    });
    return () => subscription.unsubscribe();
  };
}
