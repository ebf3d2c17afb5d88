/** What an actor needs to show its threads on any device: the requests that it has sent, and what it has read. */
import { z } from "zod";
import { RequestReport } from "./requests.ts";

/** Of an actor's read marks as JSON. It leaves room for the envelope in a message of 256 KiB. */
export const MAX_READ_MARKS_BYTES = 192 * 1024;
export const OWN_REQUESTS_PAGE = 100;
/** A cursor that lists nothing, and so returns the cursor for later changes. */
export const AFTER_ALL_REQUESTS = Number.MAX_SAFE_INTEGER;

const Sequence = z.int().min(0);

/** It covers what is not newer than `at` and, if it has `ranges`, has a sequence in one of them. */
export const ReadMark = z.object({
  /** The client chooses it. Erasing a thread does not remove a mark, so it must not contain a thread's name. */
  name: z.string().min(1),
  at: z.number(),
  ranges: z.array(z.object({ first: Sequence, last: Sequence })).optional(),
  /** After this time, the mark is no longer needed. */
  expiresAt: z.number().optional(),
});
export type ReadMark = z.infer<typeof ReadMark>;

export const OwnStateArgs = z.union([
  /** Lists the requests that have changed since the cursor, in that order. Without one, it starts at the first. */
  z.strictObject({
    op: z.literal("requests"),
    cursor: z.int().min(1).optional(),
    /** In place of a cursor, starts shortly before the request that has changed last. */
    recent: z.boolean().optional(),
    limit: z.int().min(1).max(OWN_REQUESTS_PAGE).optional(),
  }),
  /** Merges `add` into the stored marks, and returns them all. Safe to repeat. */
  z.strictObject({ op: z.literal("read-marks"), add: z.array(ReadMark).optional() }),
]);
export type OwnStateArgs = z.infer<typeof OwnStateArgs>;

export const OwnRequest = z.object({
  /** It has no `usage`, and no reason for a wait. */
  report: RequestReport,
  createdAt: z.number(),
  /** The same for all requests of a thread, also for erased ones, which no longer have its name. */
  threadId: z.string(),
  /** The request that began its conversation, which may have expired. */
  firstId: z.string().optional(),
  retryOf: z.string().optional(),
  /** Absent if its content is no longer stored. */
  parts: z.array(z.unknown()).optional(),
  /** It is stored, but does not fit in one message with the reply, so `parts` is absent. */
  isContentTooLarge: z.boolean(),
  /** Its reply has left the history of direct messages, so `report` lacks it. */
  isReplyGone: z.boolean(),
  isErased: z.boolean(),
  hasChildren: z.boolean(),
});
export type OwnRequest = z.infer<typeof OwnRequest>;

/** Continue at `cursor`: now if `hasMore` is true, or later for changes. */
export const OwnRequestPage = z.object({ requests: z.array(OwnRequest), cursor: z.int(), hasMore: z.boolean() });
export type OwnRequestPage = z.infer<typeof OwnRequestPage>;

export const ReadMarks = z.object({ marks: z.array(ReadMark) });
export type ReadMarks = z.infer<typeof ReadMarks>;

export const OwnStateAnswer = z.union([OwnRequestPage, ReadMarks]);
export type OwnStateAnswer = z.infer<typeof OwnStateAnswer>;
