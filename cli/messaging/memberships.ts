/** Pages through the caller's durable memberships (§7), skipping those it has left. */
import { DurableListAnswer, type Membership } from "../../shared/messaging/contract/delivery-shapes.ts";

/** `readPage` calls `durable-list`. */
export async function* activeMemberships(
  readPage: (args: { readonly cursor?: number }) => Promise<unknown>,
): AsyncGenerator<Membership, void, undefined> {
  let cursor: number | undefined;
  do {
    const page = DurableListAnswer.parse(await readPage(cursor === undefined ? {} : { cursor }));
    for (const membership of page.memberships) if (membership.state !== "left") yield membership;
    ({ cursor } = page);
  } while (cursor !== undefined);
}
