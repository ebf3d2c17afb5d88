/** The entries of a persona's `approvers`. See docs/reference/checkpoints.md. */
import { DERIVED_OWNER_TOKEN } from "../../core/contract/grammar.ts";
import type { Principal } from "../../core/contract/principals.ts";
import { PERSON_ACTOR } from "../../identity/contract/people.ts";

/** Stands for the agent's owner: alone for all its actors that have `approve`, or as in `owner.staff` for one. */
export const AGENT_OWNER = "owner";
export const APPROVER = /^[\w-]{1,64}(?:\.\w{1,64})?$/;
/** They must fit in an approval beside the largest call. */
export const MAX_APPROVERS = 16;

/** `person` is the name of the actor's owner, if it has one. */
export type Candidate = Principal & { readonly person?: string | undefined };

/** Whether an entry names exactly this actor. `owner` alone names none. */
export function namesActor(entry: string, agentOwner: string, { owner, actor, person }: Candidate): boolean {
  if (entry === AGENT_OWNER) return false;
  const [who = "", wanted = PERSON_ACTOR] = (isActorName(entry) ? `${AGENT_OWNER}.${entry}` : entry).split(".");
  if (actor !== wanted) return false;
  return who === AGENT_OWNER ? owner === agentOwner : who === owner || who.toLowerCase() === person;
}

/** No person can have such a name. */
const isActorName = (entry: string): boolean =>
  entry === PERSON_ACTOR || (entry.includes("_") && !entry.includes(".") && !DERIVED_OWNER_TOKEN.test(entry));
