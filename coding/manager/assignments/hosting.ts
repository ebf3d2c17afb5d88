/**
 * This manager's part in the runs that can move: it takes them over, stores their work, and lets go of those that have
 * moved away.
 *
 * Invariants
 * 1. A step runs only after its group has been restored, and reports success only after its worktree has been saved.
 * 2. A step checks its token before it starts, and again just before each push and each write to the forge.
 */
import { rmSync } from "node:fs";
import { PullRequestInfo } from "../../contract/review-run.ts";
import type { WorktreeRef } from "../../contract/workspace.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { pause, waitAtMost } from "../../../shared/core/async/wait.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import type { Problem } from "../forge/remotes.ts";
import type { Job } from "../jobs.ts";
import { isTransient } from "../../../services/manager/errors.ts";
import { type HostArgs, WAIT_MS } from "../../../services/manager/host-api.ts";
import { type Claim, type JobRequest, worktreeOf } from "../host-api.ts";
import { type AssignmentHost, packDirectory } from "./context.ts";
import { hasRemainsOf, leaveGroup } from "./former-manager.ts";
import { endEarlierAgents, replaceAgents } from "./replace-agents.ts";
import { restoreWork } from "./restore-work.ts";
import { type Group, runsToMove, unfinishedRuns } from "./rows.ts";
import { despiteOutages, parentOf, saveWorktree } from "./save-work.ts";
import { movedError } from "./store.ts";

/** How long a caller is held up before it asks again, while its run is queued or cannot be restored. */
const RETRY_MS = pollInterval(2000);

export class AssignmentHosting {
  readonly #host: AssignmentHost;
  /** Restores a group, or leaves it, one at a time. */
  readonly #exclusively = createKeyedQueue();
  /** The tokens for which this process has restored the worktrees. */
  readonly #restored = new Set<string>();
  /** The takeovers that are under way, and why the last one failed, by token. */
  readonly #takeovers = new Map<string, Promise<boolean>>();
  readonly #failures = new Map<string, { readonly group: Group; readonly reason: string }>();
  readonly #steps = new Set<Claim & { readonly abort: AbortController }>();
  /** The saves whose results nobody has collected, by token and turn. */
  readonly #turnSaves = new Map<string, Promise<true>>();

  constructor(host: AssignmentHost) {
    this.#host = host;
    rmSync(packDirectory(host), { recursive: true, force: true });
  }

  async prepareRun({ owner, run, token, needsSlots }: HostArgs<"prepareRun">): Promise<boolean> {
    const { state, agents, closing } = this.#host;
    const assignment = await state.assignments.ofRun(owner, run);
    if (assignment?.location.token !== token) throw movedError();
    // A former manager that was frozen during a spawn can still have started an agent.
    const mayLackAgents = needsSlots && assignment.location.formerManagers.length > 0;
    if (!this.#restored.has(token) || mayLackAgents) {
      const isTakenOver = await waitAtMost(this.#takeOver({ group: assignment.group, token }), WAIT_MS - RETRY_MS);
      if (isTakenOver !== true) return false;
    }
    if (!needsSlots || agents.slots.reserve(assignment)) return true;
    await pause(RETRY_MS, closing);
    return false;
  }

  async saveTurn({ agentId, turnId, ...claim }: HostArgs<"saveTurn">): Promise<boolean> {
    const path = this.#host.agents.get(agentId)?.record.worktree?.path;
    if (path === undefined) return true;
    const key = `${claim.token} ${turnId}`;
    const save = (): Promise<void> => saveWorktree(this.#host, claim, path, "files");
    const saving = this.#turnSaves.get(key) ?? this.#host.worktrees.exclusively(path, save).then(() => true as const);
    this.#turnSaves.set(key, saving);
    if ((await waitAtMost(Promise.allSettled([saving]), WAIT_MS)) === undefined) return false;
    this.#turnSaves.delete(key);
    return saving;
  }

  /** Keeps a worktree that has been removed from returning with a move. */
  async saveRemoval({ owner, ...ref }: HostArgs<"removeWorktree">): Promise<void> {
    const { state, worktrees, executor } = this.#host;
    const assignment = ref.run === undefined ? undefined : await state.assignments.ofRun(owner, ref.run);
    if (assignment?.location.source === undefined || assignment.location.manager !== executor.instanceId) return;
    const claim = { group: assignment.group, token: assignment.location.token };
    for (const { path } of worktrees.records.find(ref)) await saveWorktree(this.#host, claim, path, "commits");
  }

  async performStep(request: JobRequest, job: Job, perform: (job: Job) => Promise<unknown>): Promise<unknown> {
    const { assignment, step } = request;
    if (assignment === undefined) return perform(job);
    const { state, closing } = this.#host;
    const running = { ...assignment, abort: new AbortController() };
    const signal = AbortSignal.any([job.signal, running.abort.signal]);
    const assertCurrent = (): Promise<void> =>
      despiteOutages(closing, () => state.assignments.assertCurrent(assignment.group, assignment.token));
    const beforeWrite = step.kind === "land" ? () => this.#saveWorktreeOf(request, assignment) : assertCurrent;
    this.#steps.add(running);
    try {
      await assertCurrent();
      if (step.kind === "try-tests") await this.#checkOut(step.args.change, signal);
      const result = await perform({ ...job, signal, beforeWrite, wasStarted: job.wasStarted || assignment.wasSent });
      if (step.kind === "pull-request") {
        const { number, target } = PullRequestInfo.parse(result);
        await despiteOutages(closing, () =>
          state.assignments.update(assignment.run, () => ({ pull: { number, target } })),
        );
      }
      if (step.kind !== "try-tests") await this.#saveWorktreeOf(request, assignment);
      return result;
    } finally {
      this.#steps.delete(running);
    }
  }

  /** Why groups cannot be restored. With `only`, for one run. */
  problems(only?: { readonly owner: string; readonly run: string }): Problem[] {
    const { instanceId } = this.#host.executor;
    const isMeant = ({ owner, members }: Group): boolean =>
      only === undefined || (owner === only.owner && members.some(({ run }) => run === only.run));
    return [...this.#failures.values()]
      .filter(({ group }) => isMeant(group))
      .map(({ group, reason }) => ({
        message: `the manager ${instanceId} cannot take over the task ${group.id}: ${reason}`,
        next: `remove the cause, or start the task's former manager and run cotal manager move ${instanceId}`,
      }));
  }

  /** A task to repeat. A run that waits for a person sends no step, but its diff must be readable after a move. */
  async followMoves(): Promise<void> {
    const { state, executor, log } = this.#host;
    // A step that begins during the listing may have a newer token.
    const [steps, tokens] = [[...this.#steps], [...this.#restored, ...this.#failures.keys()]];
    const groups = await state.assignments.groups().catch((thrown: unknown) => {
      // An outage of the broker is reported elsewhere.
      if (!isTransient(thrown)) throw thrown;
    });
    if (groups === undefined) return;
    const byToken = new Map(groups.map((group) => [group.location.token, group]));
    for (const { token, abort } of steps) if (!byToken.has(token)) abort.abort(movedError());
    for (const token of tokens) {
      const group = byToken.get(token);
      if (group === undefined) this.#restored.delete(token);
      if (group === undefined || runsToMove(group).length === 0) this.#failures.delete(token);
    }
    for (const group of groups.filter(({ location }) => location.formerManagers.length > 0)) {
      const { manager, token, formerManagers } = group.location;
      if (manager === executor.instanceId) {
        if (!this.#restored.has(token) && runsToMove(group).length > 0) void this.#takeOver({ group: group.id, token });
      } else if (formerManagers.includes(executor.instanceId) && hasRemainsOf(this.#host, group)) {
        await this.#whileCurrent({ group: group.id, token }, (current) => leaveGroup(this.#host, current)).catch(
          (err: unknown) => log.warn("Could not clean up after a task that has moved", { run: group.id, err }),
        );
      }
    }
  }

  /** For a step that copies a worktree's dependencies, which a restored worktree does not have yet. */
  async #checkOut(ref: WorktreeRef, signal: AbortSignal): Promise<void> {
    const { worktrees } = this.#host;
    for (const record of worktrees.records.find(ref).filter(({ state }) => state !== "ready" && state !== "deleted"))
      await worktrees.use(record, record, signal, () => Promise.resolve());
  }

  /** The plan's branch is saved first, because the task's record says that its commit is there. */
  async #saveWorktreeOf({ step }: JobRequest, claim: Claim): Promise<void> {
    const ref = worktreeOf(step);
    for (const record of ref === undefined ? [] : this.#host.worktrees.records.find(ref)) {
      const parent = step.kind === "land" ? parentOf(this.#host, record) : undefined;
      if (parent !== undefined) await saveWorktree(this.#host, claim, parent.path, "commits");
      await saveWorktree(this.#host, claim, record.path, step.kind === "exec" ? "files" : "commits");
    }
  }

  /** Returns `undefined` without calling `task` if the group has moved on. */
  #whileCurrent<T>(claim: Claim, task: (group: Group) => Promise<T>): Promise<T | undefined> {
    return this.#exclusively(claim.group, async () => {
      const groups = await this.#host.state.assignments.groups();
      const group = groups.find(({ location }) => location.token === claim.token);
      return group && task(group);
    });
  }

  /** Returns whether the group is ready. Never rejects. */
  #takeOver(claim: Claim): Promise<boolean> {
    const attempt = async (): Promise<boolean> => {
      const isReady =
        (await this.#whileCurrent(claim, (group) => this.#tryToRestore(group)).catch(() => false)) === true;
      if (!isReady) await pause(RETRY_MS, this.#host.closing);
      this.#takeovers.delete(claim.token);
      return isReady;
    };
    const takeover = this.#takeovers.get(claim.token) ?? attempt();
    this.#takeovers.set(claim.token, takeover);
    return takeover;
  }

  async #tryToRestore(group: Group): Promise<boolean> {
    const { token } = group.location;
    try {
      await this.#restore(group);
      this.#restored.add(token);
      this.#failures.delete(token);
      return true;
    } catch (err) {
      const reason = toCotalError(err).message;
      if (this.#failures.get(token)?.reason !== reason)
        this.#host.log.warn("Could not take over a task; retrying", { run: group.id, err });
      this.#failures.set(token, { group, reason });
      return false;
    }
  }

  async #restore(group: Group): Promise<void> {
    const host = this.#host;
    const { token, isRestored, formerManagers } = group.location;
    if (!isRestored) {
      for (const step of this.#steps) if (step.group === group.id) step.abort.abort(movedError());
      await endEarlierAgents(host, group);
    }
    if (!this.#restored.has(token)) await restoreWork(host, group);
    if (!isRestored) {
      if (!(await host.state.assignments.relocate(group, { isRestored: true }))) throw movedError();
      host.telemetry.tookOver(unfinishedRuns(group).length);
      host.log.info("Took over a task from another manager", { run: group.id });
    }
    if (formerManagers.length > 0) await replaceAgents(host, group);
  }
}
