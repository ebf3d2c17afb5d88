/**
 * Opens a session for the host of a custom endpoint (§13.6). The auth service signs the grant on the host's behalf, as
 * it does for handles, and then redeems it exactly as it redeems a manager's.
 */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { keyIdOf, signArtifact } from "../../../shared/delegation/client/artifacts.ts";
import { unsignedGrant } from "../../../shared/delegation/client/session-stream.ts";
import type { SessionOfferAnswer, SessionOfferArgs } from "../../../shared/delegation/contract/commands.ts";
import { ENDPOINT_WINDOW_FRAMES } from "../../../shared/delegation/contract/endpoint-sessions.ts";
import { callerOf } from "../../../shared/delegation/contract/handles.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { sessionHostOf } from "../authority/session-hosts.ts";
import { denied } from "../managed/delegator.ts";
import type { DelegationDeps } from "./dependencies.ts";
import { openSession } from "./sessions.ts";
import type { SigningKeys } from "./signers.ts";

export async function offerSession(
  deps: DelegationDeps,
  keyFor: SigningKeys,
  host: Caller,
  { holder, holderKey, servingKey, ...instance }: SessionOfferArgs,
): Promise<SessionOfferAnswer> {
  if ((await sessionHostOf(deps, instance)) !== host.uid) {
    throw denied(
      `you do not host this instance and epoch of ${instance.endpoint}`,
      "register it with the capability serve",
    );
  }
  if (holderKey === servingKey) throw badRequest("the two sides of a session need different keys");
  // `openSession` refuses a holder that is not current.
  const epoch = (await readHead(deps.ledger, callerOf(holder).principal))?.value.processEpoch ?? 0;
  const terms = { ...instance, space: deps.space, holder: { ...holder, epoch }, window: ENDPOINT_WINDOW_FRAMES };
  const key = await keyFor(host, [instance.endpoint]);
  const grant = signArtifact({ ...unsignedGrant(terms, deps.now()), issuer: { keyId: keyIdOf(key.publicKey) } }, key);
  return { grant, ...(await openSession(deps, host, { grant, holderKey, servingKey })) };
}
