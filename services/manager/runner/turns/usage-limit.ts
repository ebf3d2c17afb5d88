/**
 * Waits for the reset of a provider's usage limit, or continues with a fallback. If that needs the owner's approval, the
 * manager relays the question. One usage limit causes at most one question.
 */
import { randomUUID } from "node:crypto";
import type { UsageLimit } from "../control/protocol.ts";
import type { ConditionCode, TurnError } from "../drivers/driver.ts";
import { isQuotaEnd } from "../drivers/vendors.ts";
import type { TurnContext } from "./context.ts";

/** Why no turn may start, and until when. */
export type Delay = { readonly reason: string; readonly until: number; readonly code?: ConditionCode };

/** A shorter wait is not worth a question. */
const MIN_WAIT_MS = 5 * 60_000;
/** How long the question stays open if the reset time is unknown. */
const OPEN_MS = 7 * 86_400_000;
/** A rate limit that does not say that the quota has ended is taken to mean that after this many turns in a row. */
const MAX_RATE_LIMITS = 3;

export class UsageLimitWait {
  /** From the last turn's error, or from another agent of the same account. */
  limit: UsageLimit | undefined;
  readonly #context: TurnContext;
  #rateLimits = 0;
  #offer: "unasked" | "asked" | "accepted" = "unasked";

  constructor(context: TurnContext) {
    this.#context = context;
  }

  /** From when the agent switches to a fallback without a further question, if its quota ends. */
  get fallbackAt(): number {
    const { needsApproval, nextAt = Infinity } = this.#context.launch.fallback ?? {};
    return needsApproval === true && this.#offer !== "accepted" ? Infinity : nextAt;
  }

  /** An agent without work stays idle. One with a role always pauses, so that other holders get the requests. */
  get #blocking(): UsageLimit | undefined {
    const { queue, session } = this.#context;
    const hasWork = session.me.role !== undefined || queue.all().some(({ kind }) => kind !== "quiet-post");
    return hasWork ? this.limit : undefined;
  }

  get delay(): Delay | undefined {
    const limit = this.#blocking;
    if (limit?.resetsAt === undefined) return undefined;
    const until = Math.min(limit.resetsAt, this.fallbackAt);
    if (until <= Date.now()) return undefined;
    const next = `cotal agent resume ${this.#context.session.me.name} tries earlier`;
    return { code: "rate_limit", until, reason: `${describe(limit)} (${next}): ${limit.message}` };
  }

  /** Call it after a turn. Returns whether that has found the quota's end. */
  record(error: TurnError | undefined, startedAt: number): boolean {
    this.#rateLimits = error?.outage === "rate_limit" || error?.outage === "billing" ? this.#rateLimits + 1 : 0;
    const isReached =
      error !== undefined && (isQuotaEnd(error) || error.resetsAt !== undefined || this.#rateLimits >= MAX_RATE_LIMITS);
    if (isReached) this.limit = { message: error.message, resetsAt: error.resetsAt, seenAt: Date.now() };
    // A limit that another agent has reported during the turn still applies.
    else if ((this.limit?.seenAt ?? Infinity) <= startedAt) this.end();
    return isReached;
  }

  end(): void {
    this.limit = undefined;
    this.#withdrawOffer();
  }

  /** Puts the usage limit in the status, and offers the fallback if that needs a person's approval. */
  report(): void {
    const { status, launch } = this.#context;
    if ((this.limit?.resetsAt ?? Infinity) <= Date.now()) this.end();
    const usageLimit = this.#blocking;
    status.set({ usageLimit });
    const { needsApproval, nextAt = Infinity } = launch.fallback ?? {};
    if (usageLimit === undefined) this.#withdrawOffer();
    else if (needsApproval === true && nextAt <= Date.now()) this.#makeOffer(usageLimit);
  }

  #makeOffer(limit: UsageLimit): void {
    const { launch, command, status, transcript } = this.#context;
    const { resetsAt: expiresAt = Date.now() + OPEN_MS } = limit;
    if (this.#offer !== "unasked" || expiresAt - Date.now() < MIN_WAIT_MS) return;
    this.#offer = "asked";
    const other = launch.persona.offerFallback;
    const title = `${command.preset}: ${describe(limit)}. Continue with ${other}?`;
    const detail = `If you approve, ${other} gets the conversation so far. Otherwise the agent waits.`;
    status.set({ offer: { id: randomUUID(), title, detail, expiresAt } });
    transcript.add("permission", `Waiting for approval (see cotal approvals): ${title}`);
  }

  /** Returns false if `id` is not that of the open question. */
  answerOffer(id: string, isApproved: boolean): boolean {
    const { status, transcript } = this.#context;
    const { offer } = status.get();
    if (offer?.id !== id) return false;
    if (isApproved) this.#offer = "accepted";
    transcript.add("permission", `${isApproved ? "Approved" : "Not approved"}: ${offer.title}`);
    status.set({ offer: undefined });
    return true;
  }

  #withdrawOffer(): void {
    this.#offer = "unasked";
    this.#context.status.set({ offer: undefined });
  }
}

/** Returns a phrase such as "usage limit reached; resets Dec 30, 21:29 UTC", in this process's time zone. */
function describe({ resetsAt }: UsageLimit): string {
  if (resetsAt === undefined) return "usage limit reached; its reset time is unknown";
  const time = { hour: "2-digit", minute: "2-digit", hourCycle: "h23", timeZoneName: "short" } as const;
  return `usage limit reached; resets ${new Date(resetsAt).toLocaleString("en-US", { month: "short", day: "numeric", ...time })}`;
}
