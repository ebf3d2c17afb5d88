/**
 * Remembers an instance's running calls and its recent replies to writes, and answers inquiries about them.
 *
 * Invariants
 * 1. An inquiry finds only calls of the same caller, who is identified by the subject, and never runs a handler.
 * 2. A call is recorded before its first asynchronous step, and moves to the log without a gap.
 * 3. `refuseBelow` only ever rises, and a refusal is kept for its full time. If there is no room for one, the answer
 *    says so.
 */
import { TransientMap } from "../../core/async/transient-map.ts";
import { waitAtMost } from "../../core/async/wait.ts";
import { ErrorCode, Outcome, notExecuted } from "../../core/contract/errors.ts";
import type { EndpointReply } from "../contract/wire/envelope.ts";
import { INQUIRY_WAIT_MS, type Inquiry, type InquiryAnswer } from "../contract/wire/inquiry.ts";
import { replyOutcome } from "../contract/wire/outcome.ts";
import type { CallerTail } from "../contract/wire/rails.ts";
import type { RequestFrame } from "../contract/wire/read-envelope.ts";
import { type ReplyLimits, ReplyLog } from "./reply-log.ts";
import type { EncodedReply } from "./send.ts";

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
export const SERVICE_REPLY_LIMITS: ReplyLimits = { count: 10_000, bytes: 16 * MIB, ms: HOUR_MS };
/** For each space of a daemon. */
export const DAEMON_REPLY_LIMITS: ReplyLimits = { count: 1000, bytes: 2 * MIB, ms: HOUR_MS / 6 };

export type RememberedCall = {
  readonly owner: string;
  readonly actor: string;
  readonly uid: string;
  readonly generation: string | undefined;
  readonly command: string;
  readonly id: string;
  readonly attempt: number;
  readonly isWrite: boolean;
  mayHaveRun: boolean;
  /** Ends the wait of an inquiry. */
  wake: (() => void) | undefined;
};

type Refusal = { readonly below: number; readonly until: number };

export class CallMemory {
  readonly #limits: ReplyLimits;
  readonly #now: () => number;
  readonly #running = new TransientMap<RememberedCall, true>();
  /** Replies to requests with an `attempt`, such as a run's. They are apart, so that other calls cannot displace them. */
  readonly #numbered: ReplyLog<RememberedCall>;
  readonly #plain: ReplyLog<RememberedCall>;
  /** In order of expiry. */
  readonly #refusals = new Map<string, Refusal>();

  constructor(limits = SERVICE_REPLY_LIMITS, now = (): number => performance.now()) {
    this.#limits = limits;
    this.#now = now;
    this.#numbered = new ReplyLog(limits, now);
    this.#plain = new ReplyLog(limits, now);
  }

  /** Throws if the caller has withdrawn the request. Otherwise `end` must follow. */
  begin(caller: CallerTail, request: RequestFrame, isWrite: boolean): RememberedCall {
    const { owner, actor, uid, generation } = caller;
    const { id } = request;
    const { command } = request.op;
    const attempt = typeof request["attempt"] === "number" ? request["attempt"] : 0;
    if (this.#refusals.size > 0 && attempt < this.#refusedBelow(keyOf(caller, command, id))) {
      throw notExecuted(ErrorCode.Unavailable, "the request arrived after its caller had withdrawn it", "call again");
    }
    const call = { owner, actor, uid, generation, command, id, attempt, isWrite, mayHaveRun: true, wake: undefined };
    this.#running.set(call, true);
    return call;
  }

  end(call: RememberedCall, reply: EndpointReply, { json, bytes }: EncodedReply): void {
    this.#running.delete(call);
    call.mayHaveRun = replyOutcome(reply) !== Outcome.NotExecuted;
    if (call.isWrite) (call.attempt === 0 ? this.#plain : this.#numbered).add(call, json, bytes.length);
    call.wake?.();
  }

  async answer(caller: CallerTail, inquiry: Inquiry, isRepeatable: boolean): Promise<InquiryAnswer> {
    const matches = (call: RememberedCall): boolean => isMatch(call, caller, inquiry);
    const running = [...this.#running.keys()].find(matches);
    if (running !== undefined && inquiry.wait === true) {
      // Only the latest inquiry waits, which bounds their number.
      running.wake?.();
      await waitAtMost(new Promise<void>((resolve) => (running.wake = resolve)), INQUIRY_WAIT_MS);
      return this.answer(caller, { ...inquiry, wait: false }, isRepeatable);
    }
    if (running !== undefined) return { state: "running" };
    if (isRepeatable) return { state: "repeatable" };
    const logs = this.#logsFor(inquiry);
    for (const log of logs) {
      const json = log.find(matches);
      if (json !== undefined) return { state: "replied", reply: JSON.parse(json) as EndpointReply };
    }
    const coversMs = Math.floor(Math.min(...logs.map((log) => log.coversMs)));
    return { state: "no-record", coversMs, refuses: this.#refuse(caller, inquiry) };
  }

  #logsFor({ attempt }: Inquiry): ReplyLog<RememberedCall>[] {
    if (attempt === undefined) return [this.#numbered, this.#plain];
    return [attempt === 0 ? this.#plain : this.#numbered];
  }

  #refusedBelow(key: string): number {
    const now = this.#now();
    for (const [oldest, { until }] of this.#refusals) {
      if (until > now) break;
      this.#refusals.delete(oldest);
    }
    return this.#refusals.get(key)?.below ?? 0;
  }

  #refuse(caller: CallerTail, { command, id, refuseBelow }: Inquiry): boolean {
    const key = keyOf(caller, command, id);
    if (refuseBelow === undefined || refuseBelow < this.#refusedBelow(key)) return false;
    this.#refusals.delete(key);
    if (this.#refusals.size >= this.#limits.count) return false;
    this.#refusals.set(key, { below: refuseBelow, until: this.#now() + this.#limits.ms });
    return true;
  }
}

function isMatch(call: RememberedCall, caller: CallerTail, { id, command, attempt }: Inquiry): boolean {
  if (call.id !== id || keyOf(call, call.command, id) !== keyOf(caller, command, id)) return false;
  return attempt === undefined ? call.mayHaveRun : call.attempt === attempt;
}

function keyOf({ owner, actor, uid, generation }: CallerTail | RememberedCall, command: string, id: string): string {
  return `${owner} ${actor} ${uid} ${generation ?? ""} ${command} ${id}`;
}
