/**
 * The handlers of `relay`, `remote-list` and `remote-remove`.
 *
 * Invariant: the auth service confirms a remote manager's authority before each relayed operation.
 */
import type { Checkpoints } from "../../../shared/checkpoints/client/checkpoints.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { AUTHORITIES } from "../../../shared/identity/rows/authorities.ts";
import type { PoolInfo } from "../../../shared/pools/contract/commands.ts";
import { workerEndpointsOf } from "../../../shared/pools/contract/subjects.ts";
import { REMOTE_CLUSTER } from "../../../shared/agents/contract/remote.ts";
import { callerOf } from "../../../shared/delegation/contract/handles.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import type { SessionGrants } from "../attach/grants.ts";
import { WAIT_MS } from "../host-api.ts";
import type { RoutingContext } from "../routing/access.ts";
import { listRemotes, removeRemote } from "../routing/remotes.ts";
import { type RelayContext, agentRelay, forbidden } from "./agents.ts";
import { RELAY_OPERATIONS, type RelayApi, type RelayArgs, type RelayOperation, isRelayOperation } from "./api.ts";
import { relayedToken } from "../relayed-token.ts";

export type RelayServices = {
  readonly checkpoints: Checkpoints;
  readonly sessions: SessionGrants;
  readonly unread: RelayApi["unread"];
  readonly pools: () => Promise<PoolInfo[]>;
};

/** These can create permanent rows, so each remote manager may use them only at `RATE`. */
const LIMITED: readonly RelayOperation[] = ["writeName", "requestApproval"];
const RATE = { burst: 1000, perMinute: 300 };
const MAX_RATE_KEYS = 10_000;

export function remoteHandlers(
  routing: RoutingContext,
  { checkpoints, sessions, pools, unread }: RelayServices,
): HandlerTable {
  const buckets = createBuckets(RATE, MAX_RATE_KEYS, () => performance.now());
  return handlersOf(REMOTE_CLUSTER, {
    relay: async ({ operation, args, epoch }, { caller }) => {
      if (!isRelayOperation(operation))
        throw notExecuted(ErrorCode.Unimplemented, "unknown operation", "upgrade the space");
      if (LIMITED.includes(operation)) {
        if (buckets.wait(caller.uid) > 0)
          throw notExecuted(ErrorCode.ResourceExhausted, "this manager sends too many requests", "try again shortly");
        buckets.take(caller.uid);
      }
      // The caller is a remote manager, whose lifecycle UID is its instance id.
      const context = { ...routing, epoch, remote: await routing.authorities.check({ instanceId: caller.uid, epoch }) };
      const api = {
        ...agentRelay(context),
        ...approvalRelay(context, checkpoints),
        ...sessionRelay(context, sessions),
        unread: async (asked: RelayArgs<"unread">) => unread(await onlyOwnInboxes(context, asked)),
        pools: async () => workedPools(context, await pools()),
      };
      return { result: await run(api, operation, args) };
    },
    "remote-list": async (_args, { caller }) => ({ managers: await listRemotes(routing, caller) }),
    "remote-remove": ({ manager }, { caller }) => removeRemote(routing, caller, manager),
  });
}

function run<N extends RelayOperation>(api: RelayApi, operation: N, args: unknown): Promise<unknown> {
  const parsed = RELAY_OPERATIONS[operation][0].safeParse(args);
  if (!parsed.success) throw badRequest(`invalid arguments for ${operation}`, "run the same version as the space");
  return api[operation](parsed.data as RelayArgs<N>);
}

async function onlyOwnInboxes(
  { state, remote }: RelayContext,
  args: RelayArgs<"unread">,
): Promise<RelayArgs<"unread">> {
  const names = new Set(
    (await state.heldNames()).filter(({ manager }) => manager === remote.instanceId).map(({ name }) => name),
  );
  return { ...args, inboxes: args.inboxes.filter(({ owner, actor }) => owner === remote.owner && names.has(actor)) };
}

/** Returns the pools that the remote manager's agents may work on. */
async function workedPools({ state, remote }: RelayContext, pools: readonly PoolInfo[]): Promise<PoolInfo[]> {
  const agents = (await state.heldNames()).flatMap((row) =>
    row.manager === remote.instanceId && "lifecycleUid" in row
      ? [{ principal: { owner: remote.owner, actor: row.name }, uid: row.lifecycleUid }]
      : [],
  );
  const endpoints = (await Promise.all(agents.map(state.capabilitiesOf))).flatMap((held) => workerEndpointsOf(held));
  return pools.filter(({ endpoint }) => endpoints.includes(endpoint));
}

function approvalRelay({ remote: { instanceId, owner } }: RelayContext, checkpoints: Checkpoints) {
  const own = (token: string): string => relayedToken(instanceId, token);
  return {
    requestApproval: ({ token, deadline, ...approval }) =>
      checkpoints.create({ token: own(token), deadline, approval: { ...approval, owner } }),
    readApproval: async ({ token, wait }) => {
      if (wait) await checkpoints.wait(own(token), AbortSignal.timeout(WAIT_MS)).catch(() => undefined);
      return (await checkpoints.get(own(token))) ?? null;
    },
    cancelApproval: (token) => checkpoints.cancel(own(token)),
  } satisfies Partial<RelayApi>;
}

function sessionRelay({ remote, epoch }: RelayContext, sessions: SessionGrants) {
  const { instanceId, owner, family } = remote;
  return {
    signSession: async (holder) => {
      // Only a person's own remote manager may run `many` agents. An environment's manager runs one.
      if (AUTHORITIES[family].agents !== "many") {
        throw notExecuted(
          ErrorCode.Unimplemented,
          "cannot attach to an agent in an environment",
          "read cotal logs instead",
        );
      }
      if (callerOf(holder).principal.owner !== owner) throw forbidden("let anyone but its owner attach");
      return sessions.sign(holder, { instanceId, processEpoch: epoch });
    },
    openSession: async (args) => {
      if (args.grant.instanceId !== instanceId) throw forbidden("open another manager's session");
      return sessions.redeem(args);
    },
    closeSession: (grant) => sessions.close({ ...grant, instanceId }).then(() => null),
  } satisfies Partial<RelayApi>;
}
