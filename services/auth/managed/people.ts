/**
 * Creates the actors of people whom a publication admits. The A2A server has checked who the person is.
 *
 * Invariants
 * 1. The owner comes from the operator's publication, and the grant has no permissions. So a server that strangers can
 *    reach chooses neither.
 * 2. A revoked person stays revoked.
 */
import { PublicationName } from "../../../shared/a2a/contract/publications.ts";
import { PublicationRow, publicationKey } from "../../../shared/a2a/rows.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type PersonEnrolArgs, personActor } from "../../../shared/identity/contract/person-actor.ts";
import { readRow } from "../../../shared/identity/server/store.ts";
import { readActor } from "../authority/actor-reads.ts";
import { retryLedgerConflicts, type AuthorityDeps } from "../authority/dependencies.ts";
import { grantOnce } from "../authority/actors.ts";

const NO_PERMISSIONS = { allowSubscribe: [], allowPublish: [], capabilities: [] };

/** Safe to repeat. It also sets the secret again after a restore, which drops it. */
export async function enrolPerson(deps: AuthorityDeps, args: PersonEnrolArgs): Promise<void> {
  const { publication, source, name, secretDigest } = args;
  const stored = await readRow(
    deps.ledger,
    "records",
    publicationKey(PublicationName.parse(publication)),
    PublicationRow,
  );
  const people = stored?.value.publication?.people;
  if (people === undefined || (source !== people.provider?.issuer && !people.frontEnds.includes(source)))
    throw notExecuted(ErrorCode.PermissionDenied, `${publication} admits no people from ${source}`);
  const who = { owner: people.owner, actor: personActor(source, name) };
  await retryLedgerConflicts(deps, async () => {
    const found = await readActor(deps.ledger, who);
    if (found?.value.state === "revoked") throw notExecuted(ErrorCode.PermissionDenied, "this person has been revoked");
    if (found?.value.secretDigest === secretDigest) return;
    await grantOnce(
      deps,
      { ...who, ...NO_PERMISSIONS, name, secretDigest, kind: "interactive", isPerson: true },
      found,
    );
  });
}
