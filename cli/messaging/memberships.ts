/** Pages through the caller's durable memberships (§7), skipping those it has left. */
import { eachPage } from "../../shared/core/async/each-page.ts";
import { DurableListAnswer, type Membership } from "../../shared/messaging/contract/delivery-shapes.ts";

/** `readPage` calls `durable-list`. */
export async function* activeMemberships(
  readPage: (args: { readonly cursor?: number }) => Promise<unknown>,
): AsyncGenerator<Membership, void, undefined> {
  for await (const page of eachPage(async (at) => DurableListAnswer.parse(await readPage(at)))) {
    for (const membership of page.memberships) if (membership.state !== "left") yield membership;
  }
}
