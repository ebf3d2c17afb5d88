/**
 * Adds up what an agent uses, from the running totals of its conversations.
 *
 * A restart may or may not reset a total, so the program's own account of where it continues is preferred. Without one,
 * a total is taken to start again after a crash or when it falls, because a budget must not count too little.
 */
import type { Cost } from "@agentclientprotocol/sdk";
import type { RunnerContext } from "../../context.ts";
import { claudeTokens, savedClaudeTotals } from "../../presets/claude-usage.ts";
import type { StatusBoard } from "../../status.ts";
import { countTokens } from "../../turns/limits.ts";
import type { Store } from "../../store.ts";
import { explainError } from "../vendors.ts";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";

/** An agent uses one conversation, and at times tries a new one beside it. */
const MAX_CONVERSATIONS = 16;
/** With threads, it has more open. The total of a closed one is stored with its thread. */
const MAX_THREAD_CONVERSATIONS = 512;

export type UsageMeter = {
  readonly created: (sessionId: string) => void;
  readonly reopened: (sessionId: string) => Promise<void>;
  /** Takes a cost that was reported before the conversation's first prompt. */
  readonly replayed: (sessionId: string, cost: Cost) => void;
  readonly claudeMessage: (params: unknown) => void;
  readonly startPrompt: (sessionId: string) => void;
  /** Returns the prompt's tokens, given those that its response reports. */
  readonly endPrompt: (sessionId: string, reported: number | undefined) => number | undefined;
  /** Forgets a conversation. Returns its total cost, to give to `reopening`. */
  readonly closed: (sessionId: string) => number | undefined;
  readonly reopening: (sessionId: string, total: number) => void;
};

export function openUsageMeter(context: RunnerContext, store: Store): UsageMeter {
  const { status, command, transcript } = context;
  /** By conversation. It is "unknown" until the first reading, if the saved totals were not found. */
  const tokenTotals = new Map<unknown, number | "unknown">();
  const replayedCosts = new Map<string, number>();
  /** The tokens of each running prompt, by conversation. */
  const inPrompt = new Map<unknown, number>();
  return {
    // A restarted program may use an id again.
    created: (sessionId) => continueCost(status, sessionId, 0),
    reopened: async (sessionId) => {
      // OpenCode adds up the messages that it has stored, so it loses nothing.
      if (command.preset === "opencode") continueCost(status, sessionId, Infinity);
      if (command.preset !== "claude") return;
      tokenTotals.set(sessionId, "unknown");
      const saved = await savedClaudeTotals(context, sessionId).catch((error: unknown) => {
        transcript.add("runner", `Cannot read the conversation's saved cost: ${explainError(error).message}`);
      });
      if (saved === undefined) return;
      tokenTotals.set(sessionId, saved.tokens);
      continueCost(status, sessionId, saved.cost);
    },
    replayed: (sessionId, { amount }) => void replayedCosts.set(sessionId, Math.max(0, amount)),
    claudeMessage: (params) => {
      const [sessionId, total] = [at(params, "sessionId"), claudeTokens(at(params, "message"))];
      if (total === 0) return;
      const before = tokenTotals.get(sessionId) ?? 0;
      tokenTotals.set(sessionId, total);
      const tokens = before === "unknown" ? 0 : growth(before, total);
      const counted = inPrompt.get(sessionId);
      if (counted !== undefined) return void inPrompt.set(sessionId, counted + tokens);
      countTokens(store.state, tokens, Date.now());
      store.saveSoon();
      status.save({ tokens: (status.get().tokens ?? 0) + tokens });
    },
    startPrompt: (sessionId) => {
      const total = replayedCosts.get(sessionId);
      if (total !== undefined) continueCost(status, sessionId, total);
      replayedCosts.delete(sessionId);
      inPrompt.set(sessionId, 0);
    },
    closed: (sessionId) => {
      const { reportedCosts = [] } = status.get();
      tokenTotals.delete(sessionId);
      replayedCosts.delete(sessionId);
      status.set({ reportedCosts: reportedCosts.filter(([id]) => id !== sessionId) });
      return reportedCosts.find(([id]) => id === sessionId)?.[1];
    },
    reopening: (sessionId, total) => {
      const { reportedCosts = [] } = status.get();
      if (reportedCosts.some(([id]) => id === sessionId)) return;
      status.set({ reportedCosts: [...reportedCosts, [sessionId, total]] });
    },
    endPrompt: (sessionId, reported) => {
      const counted = inPrompt.get(sessionId) ?? 0;
      inPrompt.delete(sessionId);
      return counted > (reported ?? 0) ? counted : reported;
    },
  };
}

const growth = (before: number, total: number): number => (total >= before ? total - before : total);

/** Records the total from which a conversation continues. Any part of it that was never reported is still to count. */
function continueCost(status: StatusBoard, sessionId: string, total: number): void {
  const { reportedCosts = [] } = status.get();
  if (!reportedCosts.some(([id]) => id === sessionId)) return;
  status.save({
    reportedCosts: reportedCosts.map((entry) =>
      entry[0] === sessionId ? [sessionId, Math.min(entry[1], total)] : entry,
    ),
  });
}

export function countCost(
  status: StatusBoard,
  sessionId: string,
  { amount, currency }: Cost,
  hasThreads = false,
): void {
  // OpenCode reports 0 for a model whose price it does not know.
  if (!Number.isFinite(amount) || amount <= 0 || !/^[A-Z]{3}$/.test(currency)) return;
  const { cost = { amount: 0, currency }, reportedCosts = [] } = status.get();
  if (currency !== cost.currency) return status.warn("cost", `its cost leaves out what it reports in ${currency}`);
  const [, last = 0, hasCrashed = false] = reportedCosts.find(([id]) => id === sessionId) ?? [];
  const added = growth(hasCrashed ? 0 : last, amount);
  if (added === 0) return;
  const limit = hasThreads ? MAX_THREAD_CONVERSATIONS : MAX_CONVERSATIONS;
  const others = reportedCosts.filter(([id]) => id !== sessionId).slice(1 - limit);
  // One write holds both, so that a crash cannot make an amount count twice.
  status.save({ cost: { amount: cost.amount + added, currency }, reportedCosts: [...others, [sessionId, amount]] });
}
