/**
 * The actor of a person whom a publication admits without listing them.
 *
 * Its name ends with a digest of the person's name, and only the auth service creates such names. So the delivery service
 * can believe the display name of such a sender without reading the ledger.
 */
import { z } from "zod";
import { canonicalDigest, digestHex } from "../../core/contract/canonical.ts";

const PERSON_ACTOR = /^(person_[0-9a-f]{8})[0-9a-f]{24}$/;

const hexOf = (value: unknown, length: number): string => digestHex(canonicalDigest(value)).slice(0, length);
const withName = (start: string, name: string): string => start + hexOf([start, name], 24);

/** `source` is whoever vouches for the name: an identity provider's issuer, or a front end's address. */
export const personActor = (source: string, name: string): string => withName(`person_${hexOf(source, 8)}`, name);

export const isPersonActor = (actor: string): boolean => PERSON_ACTOR.test(actor);

export function isActorOfPerson(actor: string, name: string): boolean {
  const start = PERSON_ACTOR.exec(actor)?.[1];
  return start !== undefined && withName(start, name) === actor;
}

export const PersonEnrolArgs = z.strictObject({
  publication: z.string().max(64),
  source: z.string().max(512),
  name: z.string().max(256),
  secretDigest: z.string().regex(/^[0-9a-f]{64}$/),
});
export type PersonEnrolArgs = z.infer<typeof PersonEnrolArgs>;
