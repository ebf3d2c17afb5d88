/** Facts as their caller sees them. A tombstone is stored as a rejection, but the work that it stands for has run. */
import type { DecisionFact } from "./facts.ts";

/** The summary that replaces a pruned result (§13.6). */
export function evictedResult(fact: DecisionFact): object | undefined {
  if (fact.decision !== "rejected" || fact.pruned === undefined) return undefined;
  const { goalId, state, outcomeDigest, finishedAt: ts } = fact.pruned;
  return { v: 1, goalId, fingerprint: fact.fingerprint, state, outcomeDigest, data: { evicted: true }, ts };
}

export function decisionForCaller(fact: DecisionFact): object {
  const tombstone = evictedResult(fact);
  if (tombstone === undefined) return fact;
  const { v, id, fingerprint, caller, sourceSeq, ts } = fact;
  return { v, id, decision: "accepted", fingerprint, caller, sourceSeq, ts, tombstone };
}
