/**
 * Forwards lifecycle activations and new chat sessions to the primary, because only it may create identities.
 * Contains both the client and the handlers.
 *
 * Invariants
 * 1. Only this space's auth service may call. The forwarding process authenticates the user, and the primary
 *    checks the grant again.
 * 2. No ID token, secret or bearer is forwarded.
 * 3. Requests are retried during a failover. The number waiting is limited, to leave capacity for the sign-ins of
 *    actors that are already enrolled, which are not forwarded.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { type RetryPolicy, retry } from "../../../shared/core/async/retry.ts";
import { isNoRespondersError } from "../../../shared/endpoints/client/call-errors.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, principal, type Caller } from "../../../shared/core/contract/principals.ts";
import type { ChatOpenArgs, EnrolArgs } from "../../../shared/identity/contract/shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import type { ChatSession } from "../../../shared/identity/rows/chat-sessions.ts";
import { openChat } from "./chat/open.ts";
import type { ChatDeps } from "./chat/dependencies.ts";
import { enrolForwarded } from "./enrol.ts";
import { assertPrimary, isNotPrimary } from "./dependencies.ts";
import type { RemotePrimary } from "./remote-primary.ts";
import { AUTH_CLUSTER } from "../../../shared/identity/contract/commands.ts";
import type { AuthCommand } from "../../../shared/endpoints/client/builtin-digests.ts";

const DEADLINE_MS = 5_000;
/** Failover takes 2 to 4 s, and clients time out after 10 s. */
const FAILOVER_WAIT_MS = 6_000;
const RETRY_MS = 100;
const MAX_WAITING = 32;
/** Enrolling is safe to repeat, and outlasts one deadline if a cluster must elect a leader for the new inbox. */
const ENROL_RETRY: RetryPolicy = { retryIf: ({ code }) => code === ErrorCode.DeadlineExceeded, attempts: 2 };

/** Retries calls while no process is the primary. Create one per space, because it counts the waiting calls. */
function withFailoverRetry(call: Call): Call {
  let waiting = 0;
  const retryLater = async (args: Parameters<Call>): ReturnType<Call> => {
    await sleep(RETRY_MS);
    return retry({ retryIf: hasNoPrimary, delay: RETRY_MS, timeoutMs: FAILOVER_WAIT_MS - RETRY_MS }, () =>
      call(...args),
    );
  };
  return async (...args) => {
    try {
      return await call(...args);
    } catch (error) {
      if (!hasNoPrimary(error) || waiting >= MAX_WAITING) throw error;
      waiting += 1;
      return await retryLater(args).finally(() => (waiting -= 1));
    }
  };
}

/** True if no process is the primary. Errors from the holder itself are not retried. */
const hasNoPrimary = (error: unknown): boolean => isNoRespondersError(error) || isNotPrimary(error);

export function createRemotePrimary(directCall: Call): RemotePrimary {
  const call = withFailoverRetry(directCall);
  return {
    begin: async ({ owner, actor }, signIn) => {
      const args: EnrolArgs =
        signIn.by === "agent" ? { by: "agent", owner, actor } : { by: "person", owner, actor, name: signIn.name };
      await retry(ENROL_RETRY, () =>
        call(EndpointName.Auth, "enrol" satisfies AuthCommand, args, { deadlineMs: DEADLINE_MS }),
      );
    },
    openChat: async ({ allowSubscribe, allowPublish, ...request }) => {
      const args: ChatOpenArgs = {
        ...request,
        ...(allowSubscribe === undefined ? {} : { allowSubscribe: [...allowSubscribe] }),
        ...(allowPublish === undefined ? {} : { allowPublish: [...allowPublish] }),
      };
      return (await callBuiltin(call, AUTH_CLUSTER, "chat-open", args, { deadlineMs: DEADLINE_MS })).session;
    },
  };
}

export type ForwardingHandlers = {
  readonly enrol: (caller: Caller, args: EnrolArgs) => Promise<void>;
  readonly chatOpen: (caller: Caller, args: ChatOpenArgs) => Promise<ChatSession>;
};

export function createForwardingHandlers(deps: ChatDeps): ForwardingHandlers {
  const enqueue = createKeyedQueue();
  const assertAuthCaller = async ({ principal: who }: Caller): Promise<void> => {
    await assertPrimary(deps);
    if (deps.isReservedOwner(who.owner) && who.actor === EndpointName.Auth) return;
    throw notExecuted(ErrorCode.PermissionDenied, `${dotForm(who)} is not the auth service`, "sign in at the exchange");
  };
  return {
    enrol: async (caller, { owner, actor, ...signIn }) => {
      await assertAuthCaller(caller);
      const alias = principal(owner, actor);
      await enqueue(dotForm(alias), () => enrolForwarded(deps, enqueue, alias, signIn));
    },
    chatOpen: async (caller, request) => {
      await assertAuthCaller(caller);
      return enqueue(request.owner, () => openChat(deps, request));
    },
  };
}
