/**
 * Handlers of the `provisioner` endpoint. The broker enforces who may call each (`shared/core/contract/command-names.ts`), and some
 * handlers restrict it further.
 */
import { ProvisionerCommand as Name } from "../../shared/core/contract/command-names.ts";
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
import { endpointAssign } from "./endpoints/assign.ts";

type ProvisionerHandlers = Handlers<typeof PROVISIONER_CLUSTER>;

export function provisionerHandlers(context: SpaceContext, instanceId: string): HandlerTable {
  // This annotation fails to compile if a command in the grants has no handler or no contract entry.
  const handlers: { readonly [N in Name]: ProvisionerHandlers[N] } = {
    [Name.Space]: async () => ({ settings: await readCurrentSettings(context) }),
    [Name.Mint]: (args) => mint(context, instanceId, args),
    [Name.Deprovision]: (args) => deprovision(context, args),
    [Name.DeprovisionComplete]: (args) => deprovisionComplete(context, args),
    [Name.ChannelSet]: (args) => channelSet(context, args),
    [Name.ChannelPurge]: (args) => channelPurge(context, args),
    [Name.HistoryPurge]: () => historyPurge(context),
    [Name.LimitsShow]: () => limitsShow(context),
    [Name.LimitsSet]: (args) => limitsSet(context, args),
    [Name.LimitsPreview]: (args) => limitsPreview(context, args),
    [Name.GroupsSet]: (args) => groupsSet(context, args),
    [Name.Check]: singleFlight(() => check(context)),
    [Name.CallerView]: (args, { caller }) => callerView(context, caller, args),
    [Name.Register]: (args, { caller }) => register(context, caller, args),
    [Name.DaemonCredential]: (args, { caller }) =>
      issueDaemonCredential({ ...staticAuthority(context), space: context.space }, caller, args),
    [Name.DaemonEnter]: (args, { caller }) => daemonEnter(context, caller, args),
    [Name.EndpointAssign]: (args, { caller }) => endpointAssign(context, caller, args),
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
