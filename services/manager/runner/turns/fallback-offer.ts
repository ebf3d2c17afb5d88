/** Asks an agent's owner whether it should continue with its persona's `offerFallback`. The manager relays the question. */
import { randomUUID } from "node:crypto";
import { describeUsageLimit } from "./usage-limit-text.ts";
import type { RunnerContext } from "../context.ts";
import type { UsageLimit } from "../control/protocol.ts";

/** A shorter wait is not worth a question. */
const MIN_WAIT_MS = 5 * 60_000;
/** How long the question stays open if the reset time is unknown. */
const OPEN_MS = 7 * 86_400_000;

/** One usage limit causes at most one question. */
export class FallbackOffer {
  readonly #context: RunnerContext;
  #state: "unasked" | "asked" | "accepted" = "unasked";

  constructor(context: RunnerContext) {
    this.#context = context;
  }

  get isAccepted(): boolean {
    return this.#state === "accepted";
  }

  make(limit: UsageLimit): void {
    const { launch, command, status, transcript } = this.#context;
    const { resetsAt: expiresAt = Date.now() + OPEN_MS } = limit;
    if (this.#state !== "unasked" || expiresAt - Date.now() < MIN_WAIT_MS) return;
    this.#state = "asked";
    const other = launch.persona.offerFallback;
    const title = `${command.preset}: ${describeUsageLimit(limit)}. Continue with ${other}?`;
    const detail = `If you approve, ${other} gets the conversation so far. Otherwise the agent waits.`;
    status.set({ offer: { id: randomUUID(), title, detail, expiresAt } });
    transcript.add("permission", `Waiting for approval (see cotal approvals): ${title}`);
  }

  /** Returns false if `id` is not that of the open question. */
  answer(id: string, isApproved: boolean): boolean {
    const { status, transcript } = this.#context;
    const { offer } = status.get();
    if (offer?.id !== id) return false;
    if (isApproved) this.#state = "accepted";
    transcript.add("permission", `${isApproved ? "Approved" : "Not approved"}: ${offer.title}`);
    status.set({ offer: undefined });
    return true;
  }

  /** Call when the limit has ended. */
  withdraw(): void {
    this.#state = "unasked";
    this.#context.status.set({ offer: undefined });
  }
}
