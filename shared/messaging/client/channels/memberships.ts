/** Calls the delivery service's durable join and leave commands, which are both idempotent (§7). */
import type { z } from "zod";
import { type RetryPolicy, retry } from "../../../core/async/retry.ts";
import { isConcrete, isFamily } from "../../../core/contract/channels.ts";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { keepStart } from "../../../core/contract/shorten.ts";
import type { DeliveryClass } from "../../contract/channel-config.ts";
import { DurableLeaveAnswer, Membership, WRITER_DETAIL } from "../../contract/delivery-shapes.ts";
import { EndpointName } from "../../../endpoints/contract/wire/grammar.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { DeliveryCommand } from "../../../endpoints/client/builtin-digests.ts";

export type Memberships = {
  /** `cursor` is the chat stream's sequence after which posts are stored for the member. */
  readonly join: (channel: string, cursor: number) => Promise<Membership>;
  readonly leave: (channel: string) => Promise<DurableLeaveAnswer>;
};

/** Only the instance that runs fan-out for this member accepts the call, so it is repeated until it gets there. */
const ON_WRONG_INSTANCE: RetryPolicy = {
  // A superseded instance responds with `expired` and does nothing. The queue group picks the next one at random.
  retryIf: ({ code, outcome, details }) =>
    details.some(({ kind }) => kind === WRITER_DETAIL) ||
    (code === ErrorCode.Expired && outcome === Outcome.NotExecuted),
  attempts: 40,
  delay: 50,
  wrapsErrors: true,
};

export function createMemberships(call: Call, deadlineMs: number): Memberships {
  const request = <Answer>(command: DeliveryCommand, args: object, schema: z.ZodType<Answer>): Promise<Answer> =>
    retry(ON_WRONG_INSTANCE, async () =>
      schema.parse((await call(EndpointName.Delivery, command, args, { deadlineMs })).data),
    );
  return {
    join: (channel, cursor) => request("durable-join", { channel, cursor }, Membership),
    leave: (channel) => request("durable-leave", { channel }, DurableLeaveAnswer),
  };
}

/**
 * Whether a join needs a membership (§7). A pattern like `team.>` always does, as it may include durable channels.
 * Other patterns, like `team.*`, get live posts only. `effective` is the channel's class after the space's defaults are
 * applied, or "unknown" until its settings have been read. A join then warns, and checks again once it has them.
 */
export function needsMembership(channel: string, effective: DeliveryClass | "unknown"): boolean {
  return isConcrete(channel) ? effective === "durable" : isFamily(channel);
}

/** Explains to the user why durable delivery is unavailable. */
export function shortfallOf(error: CotalError): string {
  switch (error.code) {
    case ErrorCode.PermissionDenied:
      return "durable backstop unavailable: this credential may not join the channel durably; read history for missed messages";
    case ErrorCode.FailedPrecondition:
    case ErrorCode.ResourceExhausted:
      return `durable backstop unavailable: ${error.message}; read history for missed messages`;
    default:
      return "durable backstop unavailable: the delivery service is not responding (retrying); read history for missed messages";
  }
}

export function leaveFailedError(channel: string, cause: CotalError): CotalError {
  return new CotalError(
    cause.code === ErrorCode.PermissionDenied ? cause.code : ErrorCode.Unavailable,
    `unsubscribed from #${keepStart(channel, 200)}, but could not end its durable membership`,
    { outcome: Outcome.Unknown, next: "leave the channel again when the delivery service is available", cause },
  );
}
