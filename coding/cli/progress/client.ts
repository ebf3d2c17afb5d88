/** Reads the progress of a task, and sends what the user says to it. The CLI and the console share this. */
import { randomUUID } from "node:crypto";
import pLimit from "p-limit";
import { z } from "zod";
import { type Agents, agentsOf } from "../../client/agents.ts";
import { MAX_MESSAGE_LENGTH } from "../../../shared/agents/contract/activity.ts";
import type { WorktreeProgress } from "../../contract/workspace.ts";
import { withTimeout } from "../../../shared/core/async/wait.ts";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { readAllSteps, runsOf } from "../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import { type Run, type RunStep, isActive } from "../../../shared/workflows/contract/shapes.ts";
import { waitsForAgent } from "../../../shared/workflows/contract/waiting.ts";
import { MESSAGE_TOPIC, type SentMessage, isCoding, obstacleToMessages } from "./messages.ts";
import type { TaskProgress } from "./stage.ts";
import { type LiveFacts, NOTHING_LIVE, stagesOf, usesManager } from "./stages.ts";

/** The steps are read after the run, so those of an ended run are complete. They lack their inputs. */
export type TaskState = { readonly run: Run; readonly steps: readonly RunStep[] };
export type WorkSoFar = { readonly worktree: string } & NonNullable<WorktreeProgress["diff"]>;

/** A slow manager must not hold up the stages and the questions. */
const LIVE_TIMEOUT_MS = 3000;

const SpawnedInWorktree = z.object({ worktree: z.string() });
/** The input of a task that lands on a plan's integration branch. It asks no questions. */
const UnattendedInput = z.object({ partOfPlan: z.object({ integrationBranch: z.string() }) });

const refusal = (what: string, why: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, `cannot ${what}: ${why}`, "nothing was sent to the task");

const workingCoders = (steps: readonly RunStep[]): string[] =>
  steps.flatMap((step) => (isCoding(step) && step.state === "pending" && step.agent) || []);

export class TaskClient {
  readonly #runs: Runs;
  readonly #agents: Agents;
  readonly #owner: string;
  readonly #runId: string;
  readonly #steps = new Map<string, RunStep>();
  readonly #sent = new Map<string, SentMessage>();
  /** A slower read must not overwrite the steps of a later one. */
  readonly #inOrder = pLimit(1);
  #position = 0;
  #isUnattended: boolean | undefined;
  /** Why the user may not read what the agents do. */
  #denied: string | undefined;

  constructor(session: Session, runId: string) {
    this.#runs = runsOf(session);
    this.#agents = agentsOf(session);
    this.#owner = session.me.principal.owner;
    this.#runId = runId;
  }

  async read(): Promise<TaskState & TaskProgress> {
    const state = await this.#catchUp();
    const { run, steps } = state;
    const { live, unread } = await this.#readLive(state);
    return {
      ...state,
      stages: stagesOf({ run, steps, live, sent: [...this.#sent.values()] }),
      canMessage: this.#obstacleToMessage(state) === undefined,
      canInterrupt: this.#obstacleToInterrupt(state) === undefined,
      canDiff: this.#isOwn(run) && run.endedAt === undefined && steps.some(isCoding),
      unread,
    };
  }

  /** Stores a message for the coder and the reviewer. Its stage then says what becomes of it. */
  async message(given: string): Promise<void> {
    const text = given.trim().toWellFormed();
    if (text === "" || text.length > MAX_MESSAGE_LENGTH)
      throw badRequest(`a message must have 1 to ${MAX_MESSAGE_LENGTH} characters`, "nothing was sent to the task");
    const state = await this.#catchUp();
    const obstacle = this.#obstacleToMessage(state);
    if (obstacle !== undefined) throw refusal("send the message", obstacle);
    const message = { id: randomUUID(), text };
    await this.#runs.signal(this.#runId, MESSAGE_TOPIC, message);
    const sent = { ...message, at: Date.now(), isQueued: false };
    this.#sent.set(message.id, sent);
    // This only brings the message to the coder sooner. If it fails, the workflow sends it after the turn.
    const offers = workingCoders(state.steps).map((name) => this.#agents.steer({ agent: { name }, ...message }));
    const answers = await Promise.allSettled(offers);
    const isQueued = answers.some((answer) => answer.status === "fulfilled" && answer.value.isQueued);
    this.#sent.set(message.id, { ...sent, isQueued });
  }

  /** Ends the coder's turn. The task keeps its work, and asks the user what to do. */
  async interrupt(): Promise<void> {
    const state = await this.#catchUp();
    const obstacle = this.#obstacleToInterrupt(state);
    if (obstacle !== undefined) throw refusal("interrupt the coder", obstacle);
    // Without this signal, the cancelled turn would fail the run.
    await this.#runs.signal(this.#runId, MESSAGE_TOPIC, { interrupt: true });
    for (const name of workingCoders(state.steps)) await this.#agents.control({ name }, "interrupt");
  }

  /** Returns the work in the worktree of each coder, or of the one that was picked, including what is not committed. */
  async workSoFar(): Promise<WorkSoFar[]> {
    const { steps } = await this.#catchUp();
    const worktreesOf = (role: string): string[] =>
      steps.flatMap(({ kind, name, result }) =>
        kind === "spawn" && name === role ? (SpawnedInWorktree.safeParse(result).data?.worktree ?? []) : [],
      );
    // A reviewer starts only once an attempt has been picked.
    const reviewed = worktreesOf("reviewer");
    const worktrees = new Set(reviewed.length > 0 ? reviewed : worktreesOf("coder"));
    if (worktrees.size === 0) throw notExecuted(ErrorCode.NotFound, "the task has no coder with a worktree");
    const work: WorkSoFar[] = [];
    for (const worktree of worktrees) {
      const { diff } = await this.#agents.progress({ run: this.#runId, diffOf: worktree });
      if (diff !== undefined) work.push({ worktree, ...diff });
    }
    return work;
  }

  #isOwn({ startedBy }: Run): boolean {
    return startedBy.startsWith(`${this.#owner}.`);
  }

  #obstacleToMessage({ run, steps }: TaskState): string | undefined {
    if (run.endedAt !== undefined) return "the task has ended";
    if (!this.#isOwn(run)) return "the task is someone else's";
    // A fork starts without the signals that the steps it reuses have counted.
    if (run.forkedFrom !== undefined) return "a fork takes no messages";
    return obstacleToMessages(steps);
  }

  #obstacleToInterrupt(state: TaskState): string | undefined {
    if (this.#isUnattended === true) return "the tasks of this plan ask no questions";
    const isWorking = state.steps.some((step) => isCoding(step) && step.state === "pending" && step.depth === 0);
    return this.#obstacleToMessage(state) ?? (isWorking ? undefined : "no single coder is working");
  }

  #catchUp(): Promise<TaskState> {
    return this.#inOrder(async () => {
      const { program, ...run } = await this.#runs.get(this.#runId, { program: this.#isUnattended === undefined });
      this.#isUnattended ??= UnattendedInput.safeParse(program?.input).success;
      const { steps, position } = await readAllSteps(this.#runs, this.#runId, { changedAfter: this.#position });
      for (const step of steps) this.#steps.set(step.key, step);
      this.#position = position;
      return { run, steps: [...this.#steps.values()] };
    });
  }

  async #readLive({ run, steps }: TaskState): Promise<{ live: LiveFacts; unread?: string | undefined }> {
    if (!isActive(run.state) || !this.#isOwn(run)) return { live: NOTHING_LIVE };
    if (this.#denied !== undefined) return { live: NOTHING_LIVE, unread: this.#denied };
    const tooSlow = (): Error => notExecuted(ErrorCode.DeadlineExceeded, "the manager is slow to answer");
    try {
      return { live: await withTimeout(this.#askManagers(steps), LIVE_TIMEOUT_MS, tooSlow) };
    } catch (thrown) {
      const { code, message } = toCotalError(thrown);
      const unread = `Cannot see what the agents and the tests are doing: ${message}`;
      if (code === ErrorCode.PermissionDenied) this.#denied = unread;
      return { live: NOTHING_LIVE, unread };
    }
  }

  async #askManagers(steps: readonly RunStep[]): Promise<LiveFacts> {
    const run = this.#runId;
    const working = steps.filter(waitsForAgent).flatMap(({ agent }) => agent ?? []);
    const isOnManager = steps.some((step) => usesManager(step) && step.state === "pending");
    const { tests = [], waits = [] } = isOnManager ? await this.#agents.progress({ run }) : {};
    // The agents may be on a manager that does not answer.
    if (waits.length > 0) return { ...NOTHING_LIVE, tests, waits };
    const [listed, activities] = await Promise.all([
      working.length > 0 ? this.#agents.list({ run }) : undefined,
      Promise.all(working.map(async (name) => [name, await this.#agents.activity({ name })] as const)),
    ]);
    return { agents: listed?.agents ?? [], tests, waits, activities: new Map(activities) };
  }
}
