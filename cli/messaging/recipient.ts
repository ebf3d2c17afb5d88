/**
 * Resolves the recipient of a direct message, adding what only the state directory knows to the SDK's lookup: stored
 * credentials and, with the operator's credential, actors that were granted but have never signed in.
 *
 * Invariant: a name that belongs to one of the sender's own actors never resolves to another owner's peer.
 */
import { existsSync } from "node:fs";
import { isCode } from "../../shared/core/broker/errors.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { personAddress, parseAddress, resolveRecipient } from "../../shared/messaging/client/publish/recipient.ts";
import type { Session } from "../../shared/sdk/session/types.ts";
import { defaultAgentName } from "../../shared/core/contract/agent-names.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { type Principal, dotForm, parseDotForm } from "../../shared/core/contract/principals.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { isUserSpace } from "../../shared/local/sign-in/sign-in.ts";
import { listActiveActors } from "../identity/list-actors.ts";
import { storedIdentities } from "../identity/stored-identities.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import { listPeople, namesOf } from "../../shared/messaging/client/presence/people.ts";

const MAX_SUGGESTIONS = 5;

/** Throws if `who` is unknown, is ambiguous, or could never receive a message sent now. */
export async function findRecipient(target: Target, session: Session, who: string): Promise<Principal> {
  const mayNamePerson = who.includes(".") && isUserSpace(target);
  const address =
    parseAddress(who) ?? (mayNamePerson ? personAddress(namesOf(await listPeople(session)), who) : undefined);
  const id = dotForm(address ?? parseDotForm(who) ?? (await findByName(target, session, who)));
  try {
    return await resolveRecipient(session, id);
  } catch (error) {
    if (!isCode(error, ErrorCode.NotFound) || !isUserSpace(target)) throw error;
    // Check whether the actor has a grant but never signed in. If that check fails, keep the original error.
    const [granted] = await grantedActors(target, id).catch(() => []);
    throw granted === undefined ? error : notSignedIn(granted, session.me.principal.owner);
  }
}

async function findByName(target: Target, session: Session, name: string): Promise<Principal> {
  const { owner } = session.me.principal;
  const resolved = await session.resolve(name).catch((error: unknown) => {
    if (isCode(error, ErrorCode.NotFound)) return undefined;
    throw error;
  });
  if (resolved?.owner === owner) return resolved;

  const hasSignIn = isUserSpace(target);
  const known = hasSignIn ? await grantedActors(target, name, defaultAgentName(name)) : storedActors(target, name);
  const own = known.filter((actor) => actor.owner === owner);
  const match = own.find(({ actor }) => actor === name) ?? single(own);
  if (match !== undefined) return match;
  const quoted = JSON.stringify(keepStart(name, 128));
  if (own.length > 0) throw notExecuted(ErrorCode.Conflict, `several of your actors are named ${quoted}`, suggest(own));

  // Fall back to another owner's actor only if it is a person, is online or has its credentials stored here.
  const other = resolved ?? (hasSignIn ? undefined : single(known));
  if (other !== undefined) return other;
  throw notExecuted(
    ErrorCode.NotFound,
    `no online peer, and none of your actors${hasSignIn ? " that have signed in" : ""}, is named ${quoted}`,
    known.length > 0 ? suggest(known) : `check the name with cotal who, or use a full address such as ${owner}.NAME`,
  );
}

function storedActors(target: Target, name: string): Principal[] {
  return storedIdentities(target)
    .filter((stored) => stored.name === name || stored.principal.actor === name)
    .map(({ principal }) => principal);
}

/** Active grants whose actor token, name or address is one of `wanted`. Empty without the operator's credential. */
export async function grantedActors(target: Target, ...wanted: string[]): Promise<Principal[]> {
  if (!existsSync(trustPaths(target.state).operatorCreds(target.space))) return [];
  const actors = await withClient(target, operatorCredentials(target), (client) => listActiveActors(client));
  return actors
    .filter((row) => [row.actor, row.name, dotForm(row)].some((key) => key !== undefined && wanted.includes(key)))
    .map(({ owner, actor }) => ({ owner, actor }));
}

const single = (actors: readonly Principal[]): Principal | undefined => (actors.length === 1 ? actors[0] : undefined);

function suggest(actors: readonly Principal[]): string {
  const more = actors.length > MAX_SUGGESTIONS ? `, or ${actors.length - MAX_SUGGESTIONS} more` : "";
  return `use a full address: ${actors.slice(0, MAX_SUGGESTIONS).map(dotForm).join(", ")}${more}`;
}

/** An inbox starts at the actor's first sign-in and never receives earlier messages (§13.1). */
function notSignedIn(recipient: Principal, senderOwner: string): CotalError {
  const isOwn = recipient.owner === senderOwner;
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `${isOwn ? recipient.actor : dotForm(recipient)} cannot receive messages: it was granted but has not signed in yet`,
    `${isOwn ? "sign it in" : "ask its owner to sign it in"} once to create its inbox: cotal tail --as ${recipient.actor}`,
  );
}
