/**
 * Signs session grants: single-use documents that each authorise one attach session.
 * Also asks the auth service to open and close those sessions. The signing key never leaves this process.
 */
import pLimit from "p-limit";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { retryTransient } from "../../../shared/endpoints/client/transient.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import type { Executor } from "../../../shared/agents/rows.ts";
import { Anchor } from "../../../shared/delegation/contract/anchors.ts";
import {
  DELEGATION_CLUSTER,
  SessionOpenAnswer,
  type SessionOpenArgs,
} from "../../../shared/delegation/contract/commands.ts";
import { type HandleHolder, callerOf } from "../../../shared/delegation/contract/handles.ts";
import { refusalReason } from "../../../shared/delegation/contract/refusals.ts";
import { unsignedGrant } from "../../../shared/delegation/client/session-stream.ts";
import type { AttachGrant } from "../../../shared/delegation/contract/sessions.ts";
import { signArtifact } from "../../../shared/delegation/client/artifacts.ts";
import { type SigningKey, newKey } from "../../../shared/core/keys/keys.ts";
import type { RoutingContext } from "../routing/access.ts";
import { WINDOW_FRAMES } from "./relay.ts";

export type SessionGrants = {
  /** `executor` is the manager that will serve the session, by default this one. */
  readonly sign: (holder: HandleHolder, executor?: Executor) => Promise<AttachGrant>;
  /**
   * Opens the session, and returns a sentinel for each side: the viewer (`holder`) and the manager (`serving`).
   * `servingUid` is this manager's lifecycle UID, with which the serving side logs in.
   */
  readonly redeem: (args: SessionOpenArgs) => Promise<SessionOpenAnswer & { readonly servingUid: string }>;
  /** Never rejects. If it fails, the auth service closes the session when it expires or this manager stops. */
  readonly close: (grant: AttachGrant) => Promise<void>;
};

const CLOSE_RETRY_MS = 300_000;

export function sessionGrants(context: RoutingContext, call: Call, servingUid: string): SessionGrants {
  const { state, closing, log } = context;
  addBuiltinEndpoint(EndpointName.Auth, DELEGATION_CLUSTER);
  const request = async (command: string, args: object): Promise<unknown> =>
    (await call(EndpointName.Auth, command, args)).data;
  let signer: { readonly key: SigningKey; readonly anchor: Anchor } | undefined;
  // Sign one grant at a time, or concurrent requests would each register a new signing key.
  const serially = pLimit(1);
  return {
    sign: (holder, executor = context.executor) =>
      serially(async () => {
        const terms = {
          space: context.space,
          endpoint: EndpointName.Manager,
          instanceId: executor.instanceId,
          epoch: executor.processEpoch,
          holder: { ...holder, epoch: await state.epochOf(callerOf(holder)) },
          window: WINDOW_FRAMES,
        };
        const body = unsignedGrant(terms, Date.now());
        if (signer === undefined || signer.anchor.validTo < body.exp) {
          const key = newKey("user");
          signer = { key, anchor: Anchor.parse(await request("session-signer", { publicKey: key.publicKey })) };
        }
        return signArtifact({ ...body, issuer: { keyId: signer.anchor.keyId } }, signer.key);
      }),
    redeem: async (args) => {
      try {
        return { ...SessionOpenAnswer.parse(await request("session-open", args)), servingUid };
      } catch (thrown) {
        // The operator may have revoked the signing key, so register a new one next time.
        if (refusalReason(thrown) !== undefined) signer = undefined;
        throw thrown;
      }
    },
    close: async ({ sessionId, instanceId: servedBy }) => {
      await retryTransient(() => request("session-close", { sessionId, servedBy }), closing, CLOSE_RETRY_MS).catch(
        (err: unknown) => {
          if (!closing.aborted) log.warn("Could not close a session; it will expire instead", { sessionId, err });
        },
      );
    },
  };
}
