/**
 * Adds to runs what a listing lacks: their cost, their outcome, and what they are waiting for.
 *
 * Invariants
 * 1. A run that cannot be read says so in `unread`, and does not fail the others.
 * 2. Only what cannot have changed is reused, and never for another session.
 */
import { LRUCache } from "lru-cache";
import { type AgentInfo, agentsOf } from "../../../shared/sdk/agents/index.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { type Session, approvalsOf } from "../../../shared/sdk/index.ts";
import { type RunStep, type RunSummary, type RunUsage, runsOf } from "../../../shared/workflows/client/index.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import { isActive } from "../../../shared/workflows/contract/shapes.ts";
import { awaitedSteps, waitsForAgent } from "../../../shared/workflows/contract/waiting.ts";
import type { Outcome } from "../extension.ts";
import { OUTCOMES } from "../application.ts";
import { type Wait, type WaitContext, waitsOf } from "./waits.ts";

export type RunStatus = RunSummary &
  Outcome & {
    readonly usage?: RunUsage | undefined;
    readonly waits: readonly Wait[];
    /** Why the fields that a listing lacks could not be read. */
    readonly unread?: string;
  };

const CONCURRENCY = 8;
const CACHED_RUNS = 500;

type Cache = {
  /** Runs that have ended and stopped their agents. */
  readonly ended: LRUCache<string, { readonly usage: RunUsage | undefined }>;
  readonly awaited: LRUCache<string, { readonly position: number; readonly steps: RunStep[] }>;
};
const caches = new WeakMap<Session, Cache>();

function cacheOf(session: Session): Cache {
  const max = CACHED_RUNS;
  const cache = caches.get(session) ?? { ended: new LRUCache({ max }), awaited: new LRUCache({ max }) };
  caches.set(session, cache);
  return cache;
}

export function withStatus(session: Session, summaries: readonly RunSummary[]): Promise<RunStatus[]> {
  const { ended } = cacheOf(session);
  let approvals: ReturnType<typeof readApprovals> | undefined;
  let agents: Promise<AgentInfo[]> | undefined;
  const statusOf = async (listed: RunSummary): Promise<RunStatus> => {
    const summary = { ...listed, ...(await OUTCOMES.outcomeOf(session, listed)) };
    const { runId } = summary;
    const cached = ended.get(runId);
    if (cached !== undefined) return { ...summary, ...cached, waits: [] };
    const run = await runsOf(session).get(runId);
    if (run.endedAt !== undefined && !run.stopping) ended.set(runId, { usage: run.usage });
    if (!isActive(summary.state)) return { ...summary, usage: run.usage, waits: [] };
    const steps = await readAwaited(session, summary);
    const context = {
      me: session.me.id,
      ...(await (approvals ??= readApprovals(session))),
      agents: steps.some(waitsForAgent) ? await (agents ??= readAgents(session)) : [],
    };
    return { ...summary, usage: run.usage, waits: waitsOf(run, steps, context) };
  };
  return mapConcurrent(summaries, CONCURRENCY, (summary) =>
    statusOf(summary).catch((thrown: unknown) => ({ ...summary, waits: [], unread: toCotalError(thrown).message })),
  );
}

/** The host replays a run to find its steps' deadlines, so they are read again only after its journal has changed. */
async function readAwaited(session: Session, { runId, programHash }: RunSummary): Promise<RunStep[]> {
  const [runs, { awaited }, key] = [runsOf(session), cacheOf(session), `${runId} ${programHash}`];
  const known = awaited.get(key);
  if (known !== undefined && (await runs.steps(runId, { changedAfter: known.position, limit: 1 })).total === 0)
    return known.steps;
  const pending = await readAllSteps(runs, runId, { state: "pending" });
  const steps = awaitedSteps(pending.steps);
  awaited.set(key, { position: pending.position, steps });
  return steps;
}

async function readApprovals(session: Session): Promise<Pick<WaitContext, "approvals" | "mayApprove">> {
  try {
    return { approvals: await approvalsOf(session).list(), mayApprove: true };
  } catch (thrown) {
    return { approvals: isCode(thrown, ErrorCode.PermissionDenied) ? [] : undefined, mayApprove: false };
  }
}

/** Without the agents, a run still says which one it waits for, but not what holds that one up. */
const readAgents = (session: Session): Promise<AgentInfo[]> =>
  agentsOf(session)
    .list()
    .then(
      ({ agents }) => agents,
      () => [],
    );
