/** Calls the delivery service's durable join and leave commands, which are both idempotent (§7). */
import { setTimeout as sleep } from "node:timers/promises";
import type { z } from "zod";
import { isConcrete, isFamily } from "../../../core/contract/channels.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../core/contract/errors.ts";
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
const MAX_ATTEMPTS = 40;
const PAUSE_MS = 50;

export function createMemberships(call: Call, deadlineMs: number): Memberships {
  const request = async <Answer extends z.ZodType>(
    command: DeliveryCommand,
    args: object,
    schema: Answer,
  ): Promise<z.output<Answer>> => {
    for (let attempt = 1; ; attempt += 1) {
      try {
        const { data } = await call(EndpointName.Delivery, command, args, { deadlineMs });
        return schema.parse(data);
      } catch (thrown) {
        const error = toCotalError(thrown);
        const pointsToOtherInstance = error.details?.some(({ kind }) => kind === WRITER_DETAIL) === true;
        // A superseded instance responds with `expired` and does nothing.
        const isWrongInstance =
          pointsToOtherInstance || (error.code === ErrorCode.Expired && error.outcome === Outcome.NotExecuted);
        if (!isWrongInstance || attempt >= MAX_ATTEMPTS) throw error;
        // The queue group picks an instance at random.
        await sleep(PAUSE_MS);
      }
    }
  };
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
    `unsubscribed from #${channel.slice(0, 200)}, but could not end its durable membership`,
    { outcome: Outcome.Unknown, next: "leave the channel again when the delivery service is available", cause },
  );
}
