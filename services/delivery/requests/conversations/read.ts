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
import type { Entry, Round } from "./store.ts";

/** Each entry takes a round trip, so rounds are read side by side: first one, and then twice as many each time. */
const MAX_ROUNDS_AT_ONCE = 32;

export async function readPage(context: RequestContext, place: RoundPlace, cursor = 0): Promise<ConversationPage> {
  const rounds = await context.conversations.find(conversationOf(place));
  const first = cursor === 0 ? 0 : await findCursor(context, rounds, cursor);
  const unread = rounds.slice(first);
  const entries: ConversationEntry[] = [];
  let bytes = 0;
  for (let count = 1; unread.length > 0; count = Math.min(2 * count, MAX_ROUNDS_AT_ONCE)) {
    const [after, room] = [count === 1 ? Math.max(0, cursor - 1) : 0, CONVERSATION_LIMITS.entryBytes - bytes];
    const read = await Promise.all(unread.splice(0, count).map((round) => readRound(context, round, after, room)));
    for (const entry of read.flat()) {
      bytes += entry.bytes;
      if (entries.length > 0 && bytes > CONVERSATION_LIMITS.entryBytes) return { entries, cursor: entry.seq };
      entries.push(entryOf(entry.row));
    }
  }
  return { entries };
}

/** Stops with the entry that exceeds `room` bytes, but not with the first, which a page may have in any case. */
async function readRound(
  { conversations }: RequestContext,
  round: Round,
  after: number,
  room: number,
): Promise<Entry[]> {
  const entries: Entry[] = [];
  let bytes = 0;
  for await (const entry of conversations.entries(round.subject, after)) {
    bytes += entry.bytes;
    if (entries.push(entry) === round.entries || (bytes > room && entries.length > 1)) break;
  }
  return entries;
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
