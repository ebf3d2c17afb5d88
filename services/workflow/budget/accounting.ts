/**
 * The arithmetic of a budget, without I/O. Functions that return nothing change the row that they are given.
 *
 * Invariant: only the growth of an agent's total since it was last read is added, so reading it again, or late, or on
 * another host, counts nothing twice.
 */
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import type { RequestTarget } from "../../../shared/requests/contract/requests.ts";
import type { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import {
  type Budget,
  type BudgetStatus,
  type Measure,
  type Uncounted,
  amountOf,
  measuresOf,
} from "../../../shared/workflows/contract/budget.ts";
import {
  REQUESTED_AGENTS,
  describeSpent,
  describeUncounted,
  formatAmount,
  suggestLimit,
} from "../../../shared/workflows/contract/budget-text.ts";
import type { BudgetRow, TrackedAgent } from "../../../shared/workflows/rows/budget.ts";

/** An interrupted prompt may report nothing. After this many in a row, the agent's use counts as unknown. */
const MAX_SILENT_PROMPTS = 3;
/** Knowing these lets the run ask before their first turn, instead of after it. */
const PRESETS_WITHOUT_COST: ReadonlySet<string> = new Set(["codex", "gemini", "qwen"]);
/** An agent that is interrupted reports its usage after its request has ended, but not later than this. */
const LATE_USAGE_MS = 600_000;
/** Sums of money have rounding errors. */
const TOLERANCE = 1e-9;

export const emptyRow = (): BudgetRow => ({
  spent: { tokens: 0, cost: 0, timeMs: 0 },
  raised: {},
  work: {},
  agents: {},
  uncounted: [],
  asked: 0,
});

export function newAgent(run: string): TrackedAgent {
  const nothing = { total: 0, hasGrown: false, silentPrompts: 0 };
  return { run, prompts: 0, tokens: { ...nothing }, cost: { ...nothing }, awaitsApproval: false };
}

const totalsOf = ({ tokens = 0, cost }: AgentInfo, budget: Budget): Record<"tokens" | "cost", number> => ({
  tokens,
  cost: cost !== undefined && cost.currency === budget.cost?.currency ? cost.amount : 0,
});

/** Tracks an agent from now on. What it has used so far belongs to another run, or has been counted. */
export function adoptAgent(row: BudgetRow, budget: Budget, run: string, info: AgentInfo): void {
  const agent = { ...newAgent(run), prompts: info.turns, ...(info.uid !== undefined && { uid: info.uid }) };
  ({ tokens: agent.tokens.total, cost: agent.cost.total } = totalsOf(info, budget));
  row.agents[info.name] = { ...agent, ...peersOf(row.agents[info.name]) };
}

/** What a new lifecycle of an agent keeps. After a restore, the rows of its requests have other revisions. */
function peersOf({ adoptedAt, peers }: Partial<TrackedAgent> = {}): Pick<TrackedAgent, "adoptedAt" | "peers"> {
  return { ...(adoptedAt !== undefined && { adoptedAt }), ...(peers && { peers: { ...peers, revision: 0 } }) };
}

/** Adds what a tracked agent has used. `hasAnswered` says that it has just completed a turn of the run. */
export function countAgent(row: BudgetRow, budget: Budget, info: AgentInfo, hasAnswered = false): void {
  const agent = row.agents[info.name];
  if (agent === undefined) return;
  // An agent that replaces one on a lost manager has the same name, and its totals start from nothing.
  const { spawnedAt = info.spawnedAt } = agent;
  if (spawnedAt !== info.spawnedAt && info.uid !== agent.uid) {
    row.agents[info.name] = { ...newAgent(agent.run), ...peersOf(agent) };
    return countAgent(row, budget, info, hasAnswered);
  }
  agent.spawnedAt = info.spawnedAt;
  // After a restore, the agent is a new lifecycle whose totals can start again.
  if (agent.uid !== undefined && info.uid !== undefined && info.uid !== agent.uid)
    return adoptAgent(row, budget, agent.run, info);
  const prompts = Math.max(0, info.turns - agent.prompts);
  const isOutage = info.detail?.includes("provider error") === true;
  for (const measure of measuresOf(budget).filter((each) => each !== "timeMs")) {
    const reported = agent[measure];
    const growth = Math.max(0, totalsOf(info, budget)[measure] - reported.total);
    row.spent[measure] += growth;
    reported.total += growth;
    reported.hasGrown ||= growth > TOLERANCE;
    if (prompts > 0) {
      reported.silentPrompts = reported.hasGrown ? 0 : reported.silentPrompts + (isOutage ? 0 : prompts);
      reported.hasGrown = false;
    }
    const isSilent = reported.silentPrompts >= (hasAnswered ? 1 : MAX_SILENT_PROMPTS);
    const isKnown = measure === "cost" && PRESETS_WITHOUT_COST.has(info.agent);
    // The preset `scripted` uses no model.
    if ((isSilent || isKnown) && info.agent !== "scripted")
      markUncounted(row, { persona: info.fallback ?? info.persona, agent: info.agent, measure });
  }
  Object.assign(agent, { prompts: agent.prompts + prompts, awaitsApproval: info.state === "waiting" });
  if (info.uid !== undefined) agent.uid = info.uid;
  if (info.ended !== undefined && info.state !== "stopping") delete row.agents[info.name];
}

const isUncounted = ({ uncounted }: Pick<BudgetRow, "uncounted">, persona: string, measure: Measure): boolean =>
  uncounted.some((each) => each.persona === persona && each.measure === measure);

function markUncounted(row: BudgetRow, uncounted: Uncounted): void {
  if (!isUncounted(row, uncounted.persona, uncounted.measure)) row.uncounted.push({ ...uncounted, isAccepted: false });
}

/** The budget's measures for which a request's usage is incomplete. A cost in another currency is as good as none. */
export function unreportedMeasures({ unreported, costs }: RequestUsage, budget: Budget): Measure[] {
  const hasOtherCurrency = costs.some(({ amount, currency }) => amount > 0 && currency !== budget.cost?.currency);
  const isMissing = { tokens: unreported.tokens > 0, cost: unreported.cost > 0 || hasOtherCurrency, timeMs: false };
  return measuresOf(budget).filter((measure) => isMissing[measure]);
}

/** Adds the usage of a step in `row.requests` and removes the step, so that a repeat adds nothing. */
export function countRequest(row: BudgetRow, budget: Budget, requestId: string, usage: RequestUsage): void {
  const request = row.requests?.[requestId];
  if (request === undefined) return;
  delete row.requests?.[requestId];
  const { tokens, cost } = amountsOf(usage, budget);
  row.spent.tokens += tokens;
  row.spent.cost += cost;
  markUnreported(row, budget, request.recipient, usage);
}

export const limitsUsage = ({ tokens, cost }: Budget): boolean => tokens !== undefined || cost !== undefined;

export const describeRecipient = (to: RequestTarget): string =>
  "role" in to ? `the role ${to.role}` : `the agent ${to.agent}`;

const amountsOf = ({ tokens, costs }: RequestUsage, budget: Budget): Record<"tokens" | "cost", number> => ({
  tokens: budget.tokens === undefined ? 0 : tokens,
  cost: costs.find(({ currency }) => currency === budget.cost?.currency)?.amount ?? 0,
});

function markUnreported(row: BudgetRow, budget: Budget, recipient: string, usage: RequestUsage): void {
  for (const measure of unreportedMeasures(usage, budget))
    markUncounted(row, { persona: recipient, agent: REQUESTED_AGENTS, measure });
}

/** A request that one of the run's agents has sent. It has `usage` once it has ended. */
export type PeerRequest = {
  readonly messageId: string;
  readonly createdAt: number;
  readonly to: RequestTarget;
  readonly endedAt: number | undefined;
  readonly isAnswered: boolean;
  readonly usage: RequestUsage | undefined;
};

/** Adds what the requests of the agent `name` have used. They are those whose rows have changed, up to `revision`. */
export function countPeerRequests(
  row: BudgetRow,
  budget: Budget,
  name: string,
  { revision, requests }: { readonly revision: number; readonly requests: readonly PeerRequest[] },
  now: number,
): void {
  const agent = row.agents[name];
  if (agent === undefined || revision <= (agent.peers?.revision ?? 0)) return;
  const peers = { recent: {}, countedThrough: 0, ...agent.peers, revision };
  const recent: NonNullable<TrackedAgent["peers"]>["recent"] = peers.recent;
  for (const { messageId, createdAt, to, endedAt, isAnswered, usage } of requests) {
    if (recent[messageId] === undefined && createdAt <= peers.countedThrough) continue;
    const counted = (recent[messageId] ??= { createdAt, tokens: 0, cost: 0 });
    if (usage === undefined) continue;
    counted.endedAt = endedAt;
    for (const measure of ["tokens", "cost"] as const) {
      const growth = Math.max(0, amountsOf(usage, budget)[measure] - counted[measure]);
      row.spent[measure] += growth;
      counted[measure] += growth;
    }
    // The report of a peer that was interrupted may still come.
    if (isAnswered) markUnreported(row, budget, describeRecipient(to), usage);
  }
  for (const [messageId, { createdAt, endedAt = Infinity }] of Object.entries(recent)) {
    if (now - endedAt < LATE_USAGE_MS) continue;
    peers.countedThrough = Math.max(peers.countedThrough, createdAt);
    delete recent[messageId];
  }
  agent.peers = peers;
}

const spentOf = ({ spent, countedTo }: BudgetRow, measure: Measure, now: number): number =>
  spent[measure] + (measure === "timeMs" && countedTo !== undefined ? Math.max(0, now - countedTo) : 0);

/** Starts or stops counting time, to match the rest of the row. */
export function updateClock(row: BudgetRow, now: number): void {
  const isWorking = Object.values(row.work).some((open) => open.some((name) => !row.agents[name]?.awaitsApproval));
  if (isWorking && row.question === undefined && row.isClosed !== true) row.countedTo ??= now;
  else {
    row.spent.timeMs = spentOf(row, "timeMs", now);
    delete row.countedTo;
  }
}

export const limitsOf = (row: BudgetRow, budget: Budget, now: number): BudgetStatus["limits"] =>
  measuresOf(budget).map((measure) => ({
    measure,
    spent: spentOf(row, measure, now),
    limit: row.raised[measure] ?? amountOf(budget, measure) ?? 0,
    currency: measure === "cost" ? budget.cost?.currency : undefined,
  }));

type Question = Omit<NonNullable<BudgetRow["question"]>, "approval"> & { readonly prompt: string };

/** Returns what to ask, if a limit has been reached or no limit can stop one of the run's personas. */
export function questionFor(row: BudgetRow, budget: Budget, now: number): Question | undefined {
  const reached = limitsOf(row, budget, now).filter(({ spent, limit }) => spent >= limit - TOLERANCE);
  const uncounted = row.uncounted
    .filter(({ persona, isAccepted }) => !isAccepted && measuresOf(budget).every((m) => isUncounted(row, persona, m)))
    .map(({ isAccepted: _isAccepted, ...each }) => each);
  if (reached.length + uncounted.length === 0) return undefined;
  const unit = budget.cost?.currency;
  const more = reached.map(({ measure }) => formatAmount(measure, amountOf(budget, measure) ?? 0, unit));
  const effects = [
    ...(reached.length > 0 ? [`allow another ${more.join(" and ")}`] : []),
    ...(uncounted.length > 0 ? ["go on with no limit on what is not reported"] : []),
  ];
  const lines = [
    ...(reached.length > 0 ? [`The run has reached its budget: ${reached.map(describeSpent).join(", ")}.`] : []),
    ...uncounted.map((each) => describeUncounted(each, unit)),
    ...(uncounted.length > 0 ? [suggestLimit(uncounted)] : []),
    `Go on? Approve to ${effects.join(", and to ")}. Deny to cancel the run.`,
  ];
  return { prompt: lines.join("\n"), reached: reached.map(({ measure }) => measure), uncounted };
}

/** Each limit that the question named starts again from what has been spent, so an overshoot does not use it up. */
export function applyApproval(row: BudgetRow, budget: Budget): void {
  const { reached = [], uncounted = [] } = row.question ?? {};
  for (const measure of reached) row.raised[measure] = row.spent[measure] + (amountOf(budget, measure) ?? 0);
  for (const each of row.uncounted)
    each.isAccepted ||= uncounted.some(({ persona, measure }) => persona === each.persona && measure === each.measure);
  delete row.question;
}
