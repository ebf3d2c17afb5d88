/**
 * Finds the tokens of a prompt, for the preset `acp`.
 *
 * ACP 1 describes a response's `usage` both as the turn's and as the session's total, and programs do either. A total grows
 * with each prompt in every count. So reports are read as totals until one does not, and from then on as each turn's own.
 */
import { z } from "zod";
import type { ConversationState } from "../../store.ts";

const Count = z.int().positive();
/** A report that lacks one of these is the turn's own. */
export const Usage = z.object({ totalTokens: Count, inputTokens: Count, outputTokens: Count });
type Usage = z.infer<typeof Usage>;

const hasGrown = (before: Usage, now: Usage): boolean =>
  Usage.keyof().options.every((name) => now[name] > before[name]);

/** What the program's reports have shown. */
export type UsageStyle = { isPerTurn: boolean };

/** For one open conversation. */
export class RunningTotal {
  readonly #style: UsageStyle;
  readonly #memory: ConversationState;
  /** `uncounted` is what has been subtracted from the reports so far. */
  #last: { readonly sessionId: string; readonly usage: Usage; readonly uncounted: number } | undefined;

  constructor(style: UsageStyle, memory: ConversationState) {
    this.#style = style;
    this.#memory = memory;
  }

  /** `isComplete` is false for a prompt that stopped early, which may have used nothing. */
  tokensOf(sessionId: string, usage: Usage, isComplete: boolean): number {
    const total = usage.totalTokens;
    const last = this.#last?.sessionId === sessionId ? this.#last : undefined;
    if (last !== undefined && isComplete && !hasGrown(last.usage, usage)) this.#style.isPerTurn = true;
    // A reopened conversation continues from its stored total, or starts again at zero.
    const stored = this.#memory.answeredIn === sessionId ? (this.#memory.reportedTokens ?? 0) : 0;
    const before = last?.usage.totalTokens ?? (total > stored ? stored : 0);
    const subtracted = this.#style.isPerTurn ? -(last?.uncounted ?? 0) : Math.min(before, total);
    this.#last = { sessionId, usage, uncounted: (last?.uncounted ?? 0) + subtracted };
    this.#memory.reportedTokens = this.#style.isPerTurn ? undefined : total;
    return total - subtracted;
  }
}
