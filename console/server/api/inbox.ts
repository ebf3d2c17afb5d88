/** The runs and agents that need a person, by the same rules as notifications and `cotal doctor`. */
import { z } from "zod";
import { agentFindings } from "../../../cli/agents/doctor/own-agents.ts";
import { agentKey, runEvent } from "../../../cli/webhooks/notify/events.ts";
import { changedRuns, hasRecovered } from "../../../cli/webhooks/notify/sources.ts";
import { type AgentInfo, agentsOf } from "../../../shared/sdk/agents/index.ts";
import { stuckReason } from "../../../shared/agents/contract/stuck.ts";
import { hasTurnWarning } from "../../../shared/agents/contract/turn-warnings.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import type { RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { procedure } from "./procedure.ts";
import { notableRuns } from "../runs/notable.ts";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";
import { OUTCOMES } from "../application.ts";

export type Concern = {
  readonly key: string;
  readonly name: string;
  readonly state: string;
  readonly detail: string | undefined;
  readonly at: number | undefined;
  readonly path: string;
  /** It will not change any more, so the user may dismiss it. */
  readonly hasEnded: boolean;
  /** The schedule that started the run. */
  readonly schedule?: { readonly owner: string | undefined; readonly name: string } | undefined;
};

const MAX_STUCK_RUNS = 200;
/** The latest failures are named after their task, which takes a request each. */
const NAMED_FAILURES = 10;
/** Finding out whether a change landed takes a request for each run, so older runs are not checked. */
const LANDING_WINDOW_MS = 7 * 86_400_000;

export const INBOX = {
  /** `failed` has the failures since `cursor`. `stuck` has all the runs that cannot go on at present. */
  runConcerns: procedure(z.object({ cursor: z.string().optional() }), async ({ session }, args) => {
    const [{ runs, cursor }, stuck] = await Promise.all([
      args.cursor === undefined ? notableRuns(session) : changedRuns(session, args.cursor),
      runsOf(session).list({ stuck: true, limit: MAX_STUCK_RUNS }),
    ]);
    const failed = (await OUTCOMES.withoutDeclined(session, runs.filter(hasFailed))).map(async (run, index, all) => {
      if (index < all.length - NAMED_FAILURES) return runConcern(run);
      // A run that cannot be read is still listed, under its workflow's name.
      const whole = await runsOf(session)
        .get(run.runId, { program: true })
        .catch(() => undefined);
      return runConcern({ ...run, name: OUTCOMES.titleOf(whole?.program?.input) ?? run.name });
    });
    const completed = runs.filter(
      (run) => run.state === "completed" && !hasFailed(run) && (run.endedAt ?? 0) > Date.now() - LANDING_WINDOW_MS,
    );
    const unlanded = (await OUTCOMES.failedLandings(session, completed)).map(({ run, ...why }) => ({
      ...runConcern(run),
      ...why,
    }));
    return {
      cursor,
      failed: [...(await Promise.all(failed)), ...unlanded],
      stuck: stuck.runs.filter(({ endedAt }) => endedAt === undefined).map(runConcern),
      isComplete: stuck.cursor === undefined,
    };
  }),
  agentConcerns: procedure(z.object({}), async ({ session }) => {
    const { agents, unreachable } = await agentsOf(session).list({ ended: true });
    return { agents: agents.filter(isStuck).map(agentConcern), unreachable: unreachable.length };
  }),
};

export function hasFailed(run: RunSummary): boolean {
  const type = runEvent(run, 0)?.type;
  return type === "run.failed" || (type === "run.completed" && run.error !== undefined);
}

/** Leaves out an agent that a person paused, or whose only warnings are about its settings. */
export function isStuck(agent: AgentInfo): boolean {
  const { state, detail = "", ended } = agent;
  if (ended !== undefined) return state === "failed" || state === "escalated";
  if (stuckReason(agent) !== undefined) return true;
  if (state === "starting" || !agentFindings(agent).some(({ level }) => level === "warning")) return false;
  return !hasRecovered(agent) || hasTurnWarning(detail);
}

const runConcern = ({ runId, name, task, state, error, endedAt, schedule, startedBy }: RunSummary): Concern => ({
  key: `run/${runId}`,
  name: task ?? name,
  schedule: schedule === undefined ? undefined : { owner: startedBy.split(".")[0], name: schedule },
  state: state === "completed" ? "error" : state,
  detail: error?.message ?? (endedAt === undefined ? "It is being retried after repeated faults" : undefined),
  at: endedAt,
  path: `/runs/${runId}`,
  hasEnded: endedAt !== undefined,
});

function agentConcern(agent: AgentInfo): Concern {
  const { name, uid, state, detail, ended } = agent;
  return {
    key: agentKey(agent),
    name: agentLabel(name),
    // The badge of an idle or working agent would suggest that all is well.
    state: state === "idle" || state === "working" ? "warning" : state,
    detail: ended?.reason ?? detail,
    at: ended?.at,
    path: `/agents/${name}${ended === undefined || uid === undefined ? "" : `?uid=${uid}`}`,
    hasEnded: ended !== undefined,
  };
}
