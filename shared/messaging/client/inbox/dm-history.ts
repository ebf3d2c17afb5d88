/** Reads the direct messages that an actor has sent and received. Nothing is taken from its inbox. */
import { HistoryAnswer } from "../../contract/reads-shapes.ts";
import { MessageKind, readDelivery } from "../../contract/message.ts";
import { EndpointName } from "../../../endpoints/contract/wire/names.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import { type InboxItem, makeItem } from "./item.ts";
import type { ReadCommand } from "../../../endpoints/client/builtin-digests.ts";

/** The result of `readDirectMessages`. */
export type DirectMessagePage = {
  /** Oldest first. `to` is the recipient's `owner.actor`. */
  readonly messages: readonly (InboxItem & { readonly to: string })[];
  /** Where to continue, now if `hasMore` is true, or later for new messages. */
  readonly nextSeq: number;
  readonly hasMore: boolean;
};

/**
 * Returns one page of this actor's sent and received direct messages. Invalid messages are skipped.
 * @example const { messages, nextSeq, hasMore } = await readDirectMessages(session);
 */
export async function readDirectMessages({ call }: { readonly call: Call }, fromSeq = 1): Promise<DirectMessagePage> {
  const page = HistoryAnswer.parse(
    (await call(EndpointName.Delivery, "own-dms" satisfies ReadCommand, { fromSeq })).data,
  );
  const messages = page.messages.flatMap(({ subject, data, headers = [], seq }) => {
    const read = readDelivery(subject, Buffer.from(data), headers);
    if (!read.ok || read.delivery.kind !== MessageKind.Dm) return [];
    return [{ ...makeItem(read.delivery, { historical: true, seq }), to: read.delivery.target }];
  });
  const last = page.messages.at(-1)?.seq ?? fromSeq - 1;
  return { messages, nextSeq: page.nextSeq ?? last + 1, hasMore: page.nextSeq !== undefined };
}
