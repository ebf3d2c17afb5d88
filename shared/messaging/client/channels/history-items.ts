import { concreteChannel } from "../../../core/contract/channels.ts";
import type { Events } from "../events.ts";
import { type StoredDelivery, readLastMessages, readHistory } from "./history.ts";
import { type InboxItem, makeItem } from "../inbox/item.ts";
import type { Reads } from "../reads.ts";
import { messageKey } from "../../contract/handled.ts";
import type { HistoryOptions } from "../../../sdk/session/types.ts";

type HistorySource = { readonly reads: Reads; readonly events: Events; readonly space: string };

/** Reads a channel's history as inbox items, oldest first and without duplicates. */
export async function historyItems(
  { reads, events, space }: HistorySource,
  input: string,
  { limit, sinceMs, fromSeq, upToSeq }: HistoryOptions = {},
): Promise<InboxItem[]> {
  const channel = concreteChannel(input, { existing: true });
  const seen = new Set<string>();
  const items: InboxItem[] = [];
  const add = ({ delivery, seq }: StoredDelivery): void => {
    const key = messageKey(delivery);
    if (key !== undefined && seen.has(key)) return;
    if (key !== undefined) seen.add(key);
    items.push(makeItem(delivery, { historical: true, seq }));
  };
  if (limit !== undefined && sinceMs === undefined && fromSeq === undefined) {
    for (const stored of await readLastMessages(reads, events, space, channel, limit, upToSeq)) add(stored);
    return items;
  }
  const range = {
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(fromSeq === undefined ? {} : { fromSeq }),
    ...(upToSeq === undefined ? {} : { upToSeq }),
    ...(limit === undefined ? {} : { limit }),
  };
  for await (const stored of readHistory(reads, events, space, channel, range)) add(stored);
  return items;
}
