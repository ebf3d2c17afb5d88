/**
 * Resolves the recipient of a direct message.
 *
 * A peer chooses its own display name, so the sender's own actors take precedence even while they are offline.
 * Otherwise another owner could collect their messages by connecting under the same name.
 */
import { isCode } from "../../../core/broker/errors.ts";
import { type Audience, AudienceReason, NamedActors } from "../../contract/recipients-shapes.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../core/contract/errors.ts";
import { defaultAgentName } from "../../../core/contract/agent-names.ts";
import { MAX_NAME_LENGTH } from "../../../core/contract/grammar.ts";
import { type Principal, dotForm, isOwnerToken, parseDotForm } from "../../../core/contract/principals.ts";
import { EndpointName } from "../../../endpoints/contract/wire/names.ts";
import { resolveFromRoster } from "../presence/roster.ts";
import type { Session } from "../../../sdk/session/types.ts";
import type { ReadCommand } from "../../../endpoints/client/builtin-digests.ts";
import { type Names, PERSON_ACTOR, ownerNamed } from "../../../identity/contract/people.ts";
import { listPeople, namesOf } from "../presence/people.ts";

type ResolveDeps = Pick<Session, "call" | "roster"> & { readonly owner: string; readonly deadlineMs: number };

/**
 * Resolves a name or `owner.actor` like `session.resolve`, and throws `not-found` if that actor could never receive a
 * message sent now. If the delivery service cannot tell, the recipient is accepted.
 * @example const { owner, actor } = await resolveRecipient(session, "bob");
 */
export async function resolveRecipient(
  session: Pick<Session, "me" | "resolve" | "audience">,
  who: string,
): Promise<Principal> {
  const recipient = await session.resolve(who);
  const to = dotForm(recipient);
  assertHasInbox(to, await session.audience({ kind: "dm", to }), session.me.mode);
  return recipient;
}

/** An inbox never gets the messages from before it was created (§13.1), so one that is sent without it would be lost. */
export function assertHasInbox(to: string, { state, reason }: Audience, mode: Session["me"]["mode"]): void {
  if (state !== "none") return;
  const { cause, next } = NO_INBOX[reason === AudienceReason.Retired ? "retired" : mode];
  throw notExecuted(ErrorCode.NotFound, `${to} cannot receive messages: ${cause}`, next);
}

const NO_INBOX = {
  retired: { cause: "it was retired", next: "choose another recipient; cotal who lists who is online" },
  auth: {
    cause: "no such agent exists, or it has not signed in yet",
    next: "check the address with cotal who; an agent gets its inbox at its first sign-in, or from cotal mint",
  },
  open: {
    cause: "it has never opened its inbox",
    next: "check the address with cotal who, or open the inbox once with cotal tail --dm --as NAME",
  },
} as const;

/**
 * Tries `who` as `owner.actor`, then as the actor name and the display name of one of the sender's own actors, then
 * as a person's name, and last as a display name in the roster. If nobody has exactly that name,
 * `code-reviewer` finds `code_reviewer`.
 */
export async function resolveName(deps: ResolveDeps, who: string): Promise<Principal> {
  const address = parseAddress(who);
  if (address !== undefined) return address;
  const { owner } = deps;
  const entries = await deps.roster();
  const fromRoster = (): Promise<Principal> => resolveFromRoster(who, () => Promise.resolve(entries), owner);
  const ownEntries = entries.filter(({ id, name }) => name === who && parseDotForm(id)?.owner === owner);
  // The owner's actor of exactly this name is online, so there is no need to look up offline actors.
  if (ownEntries.some(({ id, live }) => live && id === dotForm({ owner, actor: who }))) return fromRoster();

  const actors = await ownActorsNamed(deps, who);
  const [actor] = actors;
  const agent = defaultAgentName(who);
  if (actor === undefined && ownEntries.length === 0) {
    if (agent !== who && (await ownActorsNamed(deps, agent)).includes(agent)) return { owner, actor: agent };
    const person = personAddress(namesOf(await listPeople(deps)), who);
    if (person !== undefined) return person;
    const isListed = (wanted: string): boolean => entries.some(({ name }) => name === wanted);
    if (!isListed(who) && isListed(agent)) return resolveFromRoster(agent, () => Promise.resolve(entries), owner);
  }
  // Use the roster if no actor matches, or if only a display name does and the owner has a roster entry with it.
  if (actor === undefined || (actor !== who && ownEntries.length > 0)) return fromRoster();
  if (actors.length === 1) return { owner, actor };
  throw new CotalError(ErrorCode.Conflict, `several of your actors are named ${JSON.stringify(who)}`, {
    outcome: Outcome.NotExecuted,
    next: `use one of: ${actors.toSorted().join(", ")}`,
  });
}

/** Parses `owner.actor`, with `-` for `_` in the actor's name. */
export function parseAddress(who: string): Principal | undefined {
  const address = parseDotForm(who.replace(/\..*/, defaultAgentName));
  return address !== undefined && isOwnerToken(address.owner) ? address : undefined;
}

/** Resolves a person's name, or `name.actor`. */
export function personAddress(names: Names, who: string): Principal | undefined {
  const [name = "", actor = PERSON_ACTOR, ...rest] = who.split(".");
  const owner = ownerNamed(names, name);
  return owner === undefined || rest.length > 0 ? undefined : parseAddress(`${owner}.${actor}`);
}

async function ownActorsNamed({ call, deadlineMs }: ResolveDeps, name: string): Promise<string[]> {
  if (name === "" || name.length > MAX_NAME_LENGTH) return [];
  try {
    const reply = await call(
      EndpointName.Delivery,
      "recipients" satisfies ReadCommand,
      { kind: "name", name },
      { deadlineMs },
    );
    return NamedActors.parse(reply.data).actors;
  } catch (error) {
    // The roster still finds online actors while the delivery service is down, or if the credential lacks this right.
    if (isCode(error, ErrorCode.Unavailable) || isCode(error, ErrorCode.PermissionDenied)) return [];
    throw error;
  }
}
