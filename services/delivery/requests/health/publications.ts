/** Decides whether work counts for the publication that its caller names. A caller's word alone must not create figures. */
import { isPersonActor } from "../../../../shared/identity/contract/person-actor.ts";
import { type Publication, PublicationName } from "../../../../shared/a2a/contract/publications.ts";
import { PublicationRow, publicationKey } from "../../../../shared/a2a/rows.ts";
import type { Bucket } from "../../../../shared/core/broker/storage/bucket.ts";
import { canonicalJson } from "../../../../shared/core/contract/canonical.ts";
import { type Principal, dotForm } from "../../../../shared/core/contract/principals.ts";
import type { RequestTarget } from "../../../../shared/requests/contract/requests.ts";
import type { RequestContext } from "../context.ts";

/** What the caller has used: a recipient, or a workflow. */
export type Used = RequestTarget | "workflow";

export function isCallOf(publication: Publication | undefined, caller: Principal, used: Used): boolean {
  if (publication === undefined) return false;
  const isAdmitted = isPersonActor(caller.actor) && caller.owner === publication.people?.owner;
  if (!isAdmitted && !publication.callers.includes(dotForm(caller))) return false;
  return used === "workflow" ? "start" in publication.to : canonicalJson(publication.to) === canonicalJson(used);
}

/** Returns `name` if the space publishes `used` under it, for this caller. */
export async function confirmPublication(
  context: RequestContext,
  name: string | undefined,
  caller: Principal,
  used: Used,
): Promise<string | undefined> {
  if (name === undefined || !PublicationName.safeParse(name).success) return undefined;
  const { publications } = context;
  if (isCallOf(await publications.get(name), caller, used)) return name;
  // It may have been published in the last second.
  publications.forget(name);
  return isCallOf(await publications.get(name), caller, used) ? name : undefined;
}

export const readPublication = async (records: Bucket, name: string): Promise<Publication | undefined> =>
  (await records.read(publicationKey(name), PublicationRow))?.value.publication;
