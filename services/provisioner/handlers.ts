/**
 * Handlers of the `provisioner` endpoint. The broker enforces who may call each, and some handlers restrict
 * it further.
 */
import { PROVISIONER_CLUSTER } from "../../shared/spaces/contract/provisioner.ts";
import { type HandlerTable, type Handlers, handlersOf } from "../../shared/endpoints/server/serve.ts";
import { issueDaemonCredential } from "../../shared/daemon/issue-credential.ts";
import { callerView } from "./endpoints/caller-view.ts";
import { channelSet } from "./messaging/channels.ts";
import { check } from "./check/check.ts";
import { type SpaceContext, staticAuthority } from "./context.ts";
import { daemonEnter } from "./identity/daemon-enter.ts";
import { deprovision, deprovisionComplete } from "./identity/deprovision.ts";
import { groupsSet, readCurrentSettings } from "./messaging/groups.ts";
import { limitsPreview, limitsSet, limitsShow } from "./messaging/limits.ts";
import { mint } from "./identity/mint.ts";
import { channelPurge, historyPurge } from "./messaging/purge.ts";
import { register } from "./endpoints/register.ts";
import { targetCheck } from "./endpoints/target-check.ts";
import { endpointAssign } from "./endpoints/assign.ts";

type ProvisionerHandlers = Handlers<typeof PROVISIONER_CLUSTER>;

export function provisionerHandlers(context: SpaceContext, instanceId: string): HandlerTable {
  // This annotation fails to compile if a command in the grants has no handler or no contract entry.
  const handlers: ProvisionerHandlers = {
    space: async () => ({ settings: await readCurrentSettings(context) }),
    mint: (args) => mint(context, instanceId, args),
    deprovision: (args) => deprovision(context, args),
    "deprovision-complete": (args) => deprovisionComplete(context, args),
    "channel-set": (args) => channelSet(context, args),
    "channel-purge": (args) => channelPurge(context, args),
    "history-purge": () => historyPurge(context),
    "limits-show": () => limitsShow(context),
    "limits-set": (args) => limitsSet(context, args),
    "limits-preview": (args) => limitsPreview(context, args),
    "groups-set": (args) => groupsSet(context, args),
    check: singleFlight(() => check(context)),
    "caller-view": (args, { caller }) => callerView(context, caller, args),
    "target-check": (args, { caller }) => targetCheck(context, caller, args),
    register: (args, { caller }) => register(context, caller, args),
    "daemon-credential": (args, { caller }) =>
      issueDaemonCredential({ ...staticAuthority(context), space: context.space }, caller, args),
    "daemon-enter": (args, { caller }) => daemonEnter(context, caller, args),
    "endpoint-assign": (args, { caller }) => endpointAssign(context, caller, args),
  };
  return handlersOf(PROVISIONER_CLUSTER, handlers);
}

/** Concurrent callers share one run. `check` reads the whole space, and even a `probe` credential can request it. */
function singleFlight<T>(run: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | undefined;
  return () =>
    (running ??= run().finally(() => {
      running = undefined;
    }));
}
