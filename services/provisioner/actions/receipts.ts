/** Signs the receipt of priced work that the provisioner ends, for which the endpoint signs none (§13.10). */
import type { AcceptanceFact } from "../../../shared/actions/contract/facts.ts";
import type { SubmissionRef } from "../../../shared/actions/contract/subjects.ts";
import type { GoalOutcome } from "../../../shared/actions/contract/goal.ts";
import { readDecision } from "../../../shared/actions/server/facts.ts";
import { receiptSigner } from "../../../shared/delegation/governed/receipts.ts";
import { GovernedTrait } from "../../../shared/endpoints/contract/schema/traits.ts";
import { isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import type { Journal } from "../goal-store/context.ts";

/** Returns `undefined` unless the command has a price. */
export async function forcedReceipt(
  journal: Journal,
  work: SubmissionRef & { readonly fact: AcceptanceFact },
  outcome: GoalOutcome,
): Promise<string | undefined> {
  const { space, self, contracts, receipts } = journal;
  const { endpoint } = work;
  if (receipts === undefined || isCoreEndpoint(endpoint)) return undefined;
  const isPriced = (await contracts.refresh(endpoint)).some(
    ({ document: { name, traits = [] } }) =>
      name === work.fact.request.op.command && traits.some(({ urn }) => urn === GovernedTrait.Priced),
  );
  // A cached acceptance lacks the arguments.
  const fact = isPriced ? await readDecision(journal, work) : undefined;
  if (fact?.decision !== "accepted" || fact.sourceSeq !== work.fact.sourceSeq) return undefined;
  const me = { space, principal: receipts.principal };
  return receiptSigner(await receipts.keyFor(endpoint), { me }, { ...self, endpoint })(fact, outcome);
}
