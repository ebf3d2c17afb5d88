/** Reads the state of a plan from the results of its `board` steps, and edits it. The CLI and the console share this. */
import { agentsOf } from "../../client/agents.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { totalUsage } from "../../../shared/agents/contract/usage.ts";
import { LandResult } from "../../contract/workspace.ts";
import { type Approval, approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { readAllSteps, runsOf } from "../../../shared/workflows/client/runs.ts";
import { PLAN_WORKFLOW, type PlanEdit } from "../../contract/plan.ts";
import type { Run, RunUsage } from "../../../shared/workflows/contract/shapes.ts";
import { isRequestOf } from "../../../cli/workflows/run/held-agents.ts";
import { detailOf, mostUrgentDetail, summaryOf } from "./text.ts";
import { BoardResult, type Progress, StoredTask } from "./updates.ts";

export type BoardTask = StoredTask & { detail: string; usage: RunUsage | undefined; approvals: Approval[] };
export type Board = Progress & {
  readonly run: Run;
  readonly summary: string;
  readonly tasks: BoardTask[];
  /** The questions of the plan itself, its planner and its budget. */
  readonly approvals: Approval[];
  readonly agents: AgentInfo[];
  readonly usage: RunUsage | undefined;
};

const CONCURRENCY = 8;
const REPLY_WAIT = { attempts: 100, pauseMs: 200 };

function usageOf(runs: readonly (Run | undefined)[]): RunUsage | undefined {
  // What a pruned run used is unknown, not zero.
  const agents: RunUsage["agents"] = runs.flatMap((run) =>
    run === undefined ? { agent: "" } : (run.usage?.agents ?? []),
  );
  return agents.length === 0 ? undefined : { ...totalUsage(agents), agents };
}

const unless =
  (code: ErrorCode) =>
  (thrown: unknown): undefined => {
    if (!isCode(thrown, code)) throw thrown;
  };

export class PlanClient {
  readonly #session: Session;
  readonly #runId: string;
  readonly #tasks = new Map<string, StoredTask>();
  readonly #replies = new Map<number, string | null>();
  readonly #endedChildren = new Map<string, Run | undefined>();
  #progress: Progress = { phase: "planning" };
  #position = 0;
  #lastUpdate = -1;

  constructor(session: Session, runId: string) {
    this.#session = session;
    this.#runId = runId;
  }

  async read(): Promise<Board> {
    // A question is asked after the update that it is about, so the board is never older than these.
    const open = (await approvalsOf(this.#session).list().catch(unless(ErrorCode.PermissionDenied))) ?? [];
    const run = await this.#catchUp();
    // The board is still useful while the manager is down.
    const { agents } = await agentsOf(this.#session)
      .list()
      .catch(() => ({ agents: [] }));
    const isBudget = ({ id }: Approval): boolean => id === run.budget?.question?.id;
    const isOf = (runId: string | undefined, item: Approval): boolean =>
      (item.endpoint === EndpointName.Workflow && item.approval.source === `run ${runId}`) ||
      (runId !== undefined && agents.some((agent) => agent.run === runId && isRequestOf(agent, item)));
    const all: (Run | undefined)[] = [run];
    const tasks = await mapConcurrent([...this.#tasks.values()], CONCURRENCY, async (stored): Promise<BoardTask> => {
      const children = await Promise.all(stored.runs.map((id) => this.#child(id)));
      all.push(...children);
      const child = children.at(-1);
      const approvals = open.filter((item) => !isBudget(item) && isOf(child?.runId, item));
      const isHeld = stored.state === "working" && (approvals.length > 0 || child?.state === "paused");
      const current: StoredTask = isHeld ? { ...stored, state: "needs-you" } : stored;
      const task = run.endedAt === undefined ? current : await this.#afterEnd(stored, child);
      const held =
        child && (child.error?.message ?? mostUrgentDetail(agents.filter((each) => each.run === child.runId)));
      const detail = detailOf(task, this.#tasks, this.#progress, approvals[0]?.approval.prompt ?? held);
      return { ...task, detail, approvals, usage: usageOf(children) };
    });
    const approvals = open.filter((item) => isBudget(item) || isOf(run.runId, item));
    const planner = agents.flatMap((agent) =>
      agent.run === run.runId && agent.detail ? `Planner: ${agent.detail}` : [],
    );
    const summary = [summaryOf(run, this.#progress, tasks), ...planner].join(" ");
    return { ...this.#progress, run, summary, tasks, approvals, agents, usage: usageOf(all) };
  }

  /** Resolves once the workflow has applied the edit, and throws if it refuses. */
  async edit(edit: PlanEdit): Promise<void> {
    const hasEnded = notExecuted(ErrorCode.FailedPrecondition, "the plan has ended", "start a new one");
    if ((await this.#catchUp()).endedAt !== undefined) throw hasEnded;
    const index = await runsOf(this.#session).signal(this.#runId, "events", JSON.parse(JSON.stringify(edit)));
    for (let attempt = 0; attempt < REPLY_WAIT.attempts; attempt += 1) {
      await pause(REPLY_WAIT.pauseMs, undefined);
      const { endedAt } = await this.#catchUp();
      const error = this.#replies.get(index);
      if (error === null) return;
      if (error !== undefined) throw badRequest(error, "nothing was changed; correct the edit");
      if (endedAt !== undefined) throw hasEnded;
    }
    throw new CotalError(ErrorCode.DeadlineExceeded, "the edit is stored, but the plan has not read it yet", {
      next: `do not repeat it; check later with cotal run plan ${this.#runId}`,
    });
  }

  /** The steps are read after the run, so those of an ended run are complete. */
  async #catchUp(): Promise<Run> {
    const runs = runsOf(this.#session);
    const run = await runs.get(this.#runId);
    if (run.name !== PLAN_WORKFLOW) throw badRequest(`run ${run.runId} is not a plan`, "find it with cotal run list");
    const { steps, position } = await readAllSteps(runs, this.#runId, { changedAfter: this.#position });
    for (const { kind, name, state, result } of steps) {
      if (kind !== "signal" || name !== "board") continue;
      // A later page can be newer than this one, and updates must be applied in order.
      if (state !== "ok") break;
      const { index, value } = BoardResult.parse(result);
      if (index <= this.#lastUpdate) continue;
      this.#lastUpdate = index;
      const { tasks, replace, reply, ...progress } = value;
      if (replace === true) this.#tasks.clear();
      for (const task of tasks) this.#tasks.set(task.id, StoredTask.parse({ ...this.#tasks.get(task.id), ...task }));
      if (reply !== undefined) this.#replies.set(reply.index, reply.error);
      this.#progress = { ...this.#progress, ...progress };
    }
    this.#position = position;
    return run;
  }

  async #child(runId: string): Promise<Run | undefined> {
    if (this.#endedChildren.has(runId)) return this.#endedChildren.get(runId);
    const run = await runsOf(this.#session).get(runId).catch(unless(ErrorCode.NotFound));
    if (run === undefined || (run.endedAt !== undefined && !run.stopping)) this.#endedChildren.set(runId, run);
    return run;
  }

  /** A task may have landed just before its plan was cancelled. */
  async #afterEnd(task: StoredTask, child: Run | undefined): Promise<StoredTask> {
    if (task.state !== "working" && task.state !== "needs-you") return task;
    const read = child && (await readAllSteps(runsOf(this.#session), child.runId, { changedAfter: 0 }));
    const landing = read?.steps.findLast(({ kind }) => kind === "land");
    const result = LandResult.safeParse(landing?.result).data;
    if (result?.landed === true) return { ...task, state: "landed", commit: result.commit };
    const doubt = landing !== undefined && result === undefined ? " while it was landing; see git log" : "";
    return { ...task, state: "failed", error: `the plan was stopped${doubt}` };
  }
}
