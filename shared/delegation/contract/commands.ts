/** Contracts of the commands for sessions and capability handles. */
import { z } from "zod";
import { COMMAND_TOKEN, USER_NKEY } from "../../core/contract/grammar.ts";
import { defineBuiltinCluster, read, write } from "../../endpoints/contract/builtin.ts";
import { dotForm } from "../../core/contract/principals.ts";
import { type TargetBlock, blockTokens } from "../../endpoints/contract/wire/modes.ts";
import { LifecycleRef } from "../../identity/rows/runs.ts";
import { EndpointName, isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { Anchor, UnixSeconds } from "./anchors.ts";
import { Handle, HandleHolder, MAX_CHAIN_BYTES } from "./handles.ts";
import { AttachGrant, SessionGrant, SessionId } from "./sessions.ts";

const userKey = z.string().regex(USER_NKEY);
const handle = z.string().max(MAX_CHAIN_BYTES);
const Empty = z.object({});

/** The keys are the public user nkeys of the session's two sides: the grant's holder and the manager that serves it. */
export const SessionOpenArgs = z.strictObject({ grant: AttachGrant, holderKey: userKey, servingKey: userKey });
export type SessionOpenArgs = z.infer<typeof SessionOpenArgs>;
/** Each side's sentinel, with which its key can log in through the auth callout. */
export const SessionOpenAnswer = z.object({ holder: z.string(), serving: z.string() });
export type SessionOpenAnswer = z.infer<typeof SessionOpenAnswer>;

/** Names the instance that the caller hosts, and the actor that asked it for a session. */
const SessionOfferArgs = z.strictObject({
  ...SessionGrant.pick({ endpoint: true, instanceId: true, epoch: true }).shape,
  holder: HandleHolder,
  holderKey: userKey,
  servingKey: userKey,
});
export type SessionOfferArgs = z.infer<typeof SessionOfferArgs>;
const SessionOfferAnswer = SessionOpenAnswer.extend({ grant: SessionGrant });
export type SessionOfferAnswer = z.infer<typeof SessionOfferAnswer>;

/** With `servedBy`, the session is closed only if that instance serves it. */
export const SessionCloseArgs = z.strictObject({
  sessionId: SessionId,
  servedBy: SessionGrant.shape.instanceId.optional(),
});

/** `party` is who asked at the exchange. Without it, the operator did. */
export const ForwardedCloseArgs = z.strictObject({ sessionId: SessionId, party: LifecycleRef.optional() });
export type ForwardedCloseArgs = z.infer<typeof ForwardedCloseArgs>;

export const IssueArgs = z.strictObject({
  to: HandleHolder.shape.id,
  grants: Handle.shape.grants,
  ttlSeconds: z.int().positive().optional(),
  live: z.boolean().optional(),
  parent: handle.optional(),
});
export type IssueArgs = z.infer<typeof IssueArgs>;
export const IssueAnswer = z.object({ handle });
export const RedeemAnswer = z.object({ sentinel: z.string() });

/** A live handle is not stored until it is redeemed, so `live` revokes an id without checking that it exists. */
export const RevokeArgs = z.strictObject({
  id: z.string().regex(/^[A-Za-z0-9_-]{1,64}\.[A-Za-z0-9_-]{1,64}$/, "expected a handle's id"),
  live: z.boolean().optional(),
});
export type RevokeArgs = z.infer<typeof RevokeArgs>;

/** One result of `Handles.list`. */
const ListedHandle = z.object({
  id: z.string(),
  holder: z.string(),
  endpoints: z.array(z.string()),
  /** When it expires. */
  exp: UnixSeconds,
  /** Why it cannot be used now. Absent if it is valid. */
  problem: z.string().optional(),
});
/** `exp` is in Unix seconds, and `problem` says why the handle cannot be used now. */
export type ListedHandle = z.infer<typeof ListedHandle>;
export const ListAnswer = z.object({ handles: z.array(ListedHandle) });

/** Served by the auth service. */
export const DELEGATION_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Auth,
  urn: "ai.cotal.delegation.v1",
  revision: 3,
  commands: [
    // Certifies a manager's key as a trust anchor, so that the manager can sign session grants with it.
    write("session-signer", z.strictObject({ publicKey: userKey }), Anchor, { callers: ["supervisor"] }),
    write("session-open", SessionOpenArgs, SessionOpenAnswer, { callers: ["supervisor"] }),
    // Signs and redeems a grant for the host of a custom endpoint.
    write("session-offer", SessionOfferArgs, SessionOfferAnswer, { callers: ["cap:serve"] }),
    write("session-close", SessionCloseArgs, Empty, { callers: ["agent", "operator", "supervisor"] }),
    // An edge requests this from the primary, for a caller that it has authenticated.
    write("session-close-forwarded", ForwardedCloseArgs, Empty, { callers: ["auth-edge", "auth-server"] }),
    write("handle-issue", IssueArgs, IssueAnswer, { callers: ["agent"] }),
    write("handle-redeem", z.strictObject({ handle, userKey }), RedeemAnswer, { callers: ["agent"] }),
    write("handle-revoke", RevokeArgs, Empty, { callers: ["agent", "operator"] }),
    read("handle-list", Empty, ListAnswer, { callers: ["agent"] }),
  ],
});

/** A request whose `auth` field holds a handle. `target` is the subject's tokens for the target and its mode. */
export const PresentedHandle = z.strictObject({
  handle,
  holder: HandleHolder,
  endpoint: z.string().refine(isEndpointName),
  instanceId: z.string().optional(),
  command: z.string().regex(COMMAND_TOKEN),
  target: z.array(z.string()).max(4),
});
export type PresentedHandle = z.infer<typeof PresentedHandle>;

/** Describes a handle that came with a request, given that request's parsed subject. */
export function presentedOn(
  subject: LifecycleRef & { readonly endpoint: string; readonly command: string; readonly target?: TargetBlock },
  handle: string,
): PresentedHandle {
  const { endpoint, command, uid, target } = subject;
  return {
    handle,
    holder: { id: dotForm(subject), lifecycleUid: uid },
    endpoint,
    command,
    target: blockTokens(target),
  };
}

/** Served by the provisioner, for endpoints, which cannot read the ledger. */
export const HANDLE_CHECK_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Provisioner,
  urn: "ai.cotal.handle-check.v1",
  revision: 1,
  commands: [read("handle-check", PresentedHandle, Empty, { callers: ["cap:serve"] })],
});
