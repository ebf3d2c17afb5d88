/** Adds up an agent's cost. ACP reports a running total for each conversation, which a restart may or may not reset. */
import type { Cost } from "@agentclientprotocol/sdk";
import type { StatusBoard } from "../status.ts";

/** An agent uses one conversation, and at times tries a new one beside it. */
const MAX_CONVERSATIONS = 16;

export function countCost(status: StatusBoard, sessionId: string, { amount, currency }: Cost): void {
  // OpenCode reports 0 for a model whose price it does not know.
  if (!Number.isFinite(amount) || amount <= 0 || !/^[A-Z]{3}$/.test(currency)) return;
  const { cost = { amount: 0, currency }, reportedCosts = [] } = status.get();
  if (currency !== cost.currency) return status.warn("cost", `its cost leaves out what it reports in ${currency}`);
  const before = reportedCosts.find(([id]) => id === sessionId)?.[1] ?? 0;
  if (amount === before) return;
  const others = reportedCosts.filter(([id]) => id !== sessionId).slice(1 - MAX_CONVERSATIONS);
  // One write holds both, so that a crash cannot make an amount count twice.
  status.save({
    cost: { amount: cost.amount + (amount > before ? amount - before : amount), currency },
    reportedCosts: [...others, [sessionId, amount]],
  });
}
