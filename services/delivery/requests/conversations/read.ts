/** Reads a conversation in pages, round by round. A cursor is the sequence of the next page's first entry. */
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import {
  CONVERSATION_LIMITS,
  type ConversationEntry,
  type ConversationPage,
} from "../../../../shared/requests/contract/conversations.ts";
import { requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import { type EntryRow, type RoundPlace, conversationOf } from "../../../../shared/requests/conversation-rows.ts";
import type { RequestContext } from "../context.ts";
import type { Round } from "./store.ts";

export async function readPage(context: RequestContext, place: RoundPlace, cursor = 0): Promise<ConversationPage> {
  const { conversations } = context;
  const rounds = await conversations.find(conversationOf(place));
  const first = cursor === 0 ? 0 : await findCursor(context, rounds, cursor);
  const entries: ConversationEntry[] = [];
  let bytes = 0;
  for (const [number, round] of rounds.slice(first).entries()) {
    let unread = round.entries;
    for await (const entry of conversations.entries(round.subject, number === 0 ? Math.max(0, cursor - 1) : 0)) {
      bytes += entry.bytes;
      if (entries.length > 0 && bytes > CONVERSATION_LIMITS.entryBytes) return { entries, cursor: entry.seq };
      entries.push(entryOf(entry.row));
      unread -= 1;
      if (unread === 0) break;
    }
  }
  return { entries };
}

/** Returns the number of the round that has the cursor's entry. */
async function findCursor(
  { conversations }: RequestContext,
  rounds: readonly Round[],
  cursor: number,
): Promise<number> {
  const subject = cursor > 0 ? await conversations.subjectAt(cursor) : undefined;
  const number = rounds.findIndex((round) => round.subject === subject);
  if (number !== -1) return number;
  throw notExecuted(
    ErrorCode.Expired,
    "the conversation no longer has the cursor's entry",
    "read it again from the start",
  );
}

function entryOf({ place, position, index, at, steps }: EntryRow): ConversationEntry {
  const round = place.request === undefined ? place.id : (requestIdOf(place.id) ?? place.id);
  return { round, position, index, at, steps };
}
