/** The state of one hosted agent. Commands change its record, and `supervisor.ts` makes the processes match it. */
import { timerDelay } from "../../../shared/core/async/wait.ts";
import type { AgentInfo, AgentState } from "../../../shared/agents/contract/manager-shapes.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { shuttingDownError } from "../errors.ts";
import { WAIT_MS } from "../host-api.ts";
import type { Runner } from "../runner/control/handle.ts";
import type { RunnerStatus } from "../runner/control/protocol.ts";
import { readStatus } from "../runner/files.ts";
import type { AgentRecord, End } from "./agent-files.ts";
import type { HostContext } from "./context.ts";
import { currentPersona, fallbackName, fallbackNotes } from "./fallback.ts";
import { isServing } from "./serving.ts";
import { keptUntil } from "./run-agents/limits.ts";
import { sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { unreportedCost } from "../../../shared/agents/contract/usage.ts";

/** A runner, and what has been observed of it. `exit` is its last status, set once it has exited. */
export type AgentProcess = { readonly runner: Runner; isReady: boolean; exit?: RunnerStatus };

export class Agent {
  readonly context: HostContext;
  readonly directory: string;
  record: AgentRecord;
  process: AgentProcess | undefined;
  /** Why the supervisor's last step failed. */
  problem: string | undefined;
  /** The starts that have failed since it last ran, and why the latest did. */
  failedStarts: { readonly count: number; readonly cause: string } | undefined;
  /** When it was last asked for or seen working, by `performance.now()`. */
  activeAt = performance.now();
  /** Whether its run has failed and no fork is using it, so that any other work may take its slot. */
  givesWay = false;
  /** Set from the end of a standby that the manager chose, until it is ready. */
  isWaking = false;
  /** How many people are attached to it. */
  viewers = 0;
  /** Set by a request to leave its standby. `since` is the time of the first one, in epoch milliseconds. */
  wakeRequest: { readonly since: number; readonly repeatedAt: number } | undefined;
  /** True once the agent's processes, identity, name and files are gone. */
  isRemoved = false;
  readonly #waiters = new Set<() => void>();

  constructor(context: HostContext, record: AgentRecord) {
    this.context = context;
    this.record = record;
    this.directory = context.files.directoryOf(record.agentId);
  }

  /** The runner, if the agent can take commands now. */
  get readyRunner(): Runner | undefined {
    const { process, record } = this;
    // `standby` is `on` while the agent is stopped for lack of work.
    const isStopping = record.end !== undefined || record.restart !== undefined || record.standby === "on";
    return process?.isReady === true && process.exit === undefined && !isStopping ? process.runner : undefined;
  }

  /** Since when it has been waiting for a slot in order to leave its standby, if it is. */
  get queuedSince(): number | undefined {
    const { wakeRequest, record } = this;
    if (wakeRequest === undefined || record.standby !== "on" || record.end !== undefined) return undefined;
    // A caller that still wants the agent asks again after `WAIT_MS`.
    return performance.now() - wakeRequest.repeatedAt < 3 * WAIT_MS ? wakeRequest.since : undefined;
  }

  /** Whether it is on standby with a suspension, so that neither a turn nor a message starts it. */
  get isStoppedAndSuspended(): boolean {
    return this.record.automaticStandby !== undefined && this.record.suspension !== undefined;
  }

  /** Stores a change. Throws once the space has closed, because another process may then own the files. */
  save(change: Partial<AgentRecord>): void {
    if (this.context.closing.aborted) throw shuttingDownError();
    if (this.isRemoved) return;
    const record = { ...this.record, ...change };
    this.context.files.write(record);
    this.record = record;
    this.notify();
  }

  /** Marks the agent for removal. The first cause is kept. */
  end(cause: Omit<End, "at">): void {
    if (this.record.end === undefined) this.save({ end: { ...cause, at: Date.now() } });
  }

  /** Call after changing a field, to wake `until`. */
  notify(): void {
    for (const check of this.#waiters) check();
  }

  /** Waits for a condition. Returns false if the time is up or the space closes first. */
  until(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        this.#waiters.delete(check);
        resolve(condition());
      };
      const check = (): void => {
        if (condition() || this.context.closing.aborted) finish();
      };
      const timer = setTimeout(finish, timerDelay(timeoutMs));
      this.#waiters.add(check);
      check();
    });
  }

  info(): AgentInfo {
    const { name, owner, goal, personaVersion, restarts, spawnedAt, uids, worktree, end, drain } = this.record;
    const persona = currentPersona(this.record);
    const runner = this.process?.exit === undefined ? this.process?.runner : undefined;
    const status = runner?.status() ?? readStatus(this.directory);
    const hasProgram = persona.agent !== "model" && (persona.agent !== "a2a" || persona.command !== undefined);
    const failedStarts = this.#state() === "restarting" ? this.failedStarts : undefined;
    return {
      name,
      owner,
      actor: this.record.actor,
      uid: uids.at(-1),
      state: this.#state(),
      serving: isServing(this.record, this.readyRunner?.status()),
      drainsUntil: end === undefined ? drain?.until : undefined,
      pendingPause: this.#pendingPause(),
      detail:
        this.problem ??
        failedStarts?.cause ??
        this.#drainDetail() ??
        this.#updateDetail(status) ??
        this.#standbyDetail() ??
        (end === undefined
          ? [status.reason ?? status.failure?.message, status.warning, ...fallbackNotes(this.record)]
              .filter(Boolean)
              .join("; ") || undefined
          : undefined),
      // `goal` is the spawn action that created the agent.
      persona: goal.args.persona,
      personaVersion,
      fallback: fallbackName(this.record),
      usageLimit: this.#usageLimit(),
      failedStarts: failedStarts?.count,
      longToolCall: this.readyRunner?.status().longToolCall,
      queuedSince: this.queuedSince,
      keptUntil: end === undefined ? keptUntil(this.context, this.record.runEndedAt) : undefined,
      agent: persona.agent ?? "default",
      role: persona.role,
      model: persona.model,
      pid: runner && (hasProgram ? status.program?.pid : runner.identity.pid),
      runnerPid: runner?.identity.pid,
      restarts,
      turns: status.turns,
      tokens: status.tokens,
      cost: status.cost ?? (this.record.fallback === undefined ? unreportedCost(persona.agent) : undefined),
      sandbox: sandboxOf(persona),
      manager: this.context.executor.instanceId,
      spawnedBy: dotForm(goal.caller.principal),
      spawnedAt,
      run: goal.args.run,
      team: goal.args.team,
      worktree: worktree && { name: worktree.name, branch: worktree.branch, path: worktree.path },
      ended: end && { at: end.at, by: end.by, reason: end.reason },
    };
  }

  #pendingPause(): string | undefined {
    const state = this.#state();
    return state === "working" || state === "waiting" ? this.readyRunner?.status().pause : undefined;
  }

  #drainDetail(): string | undefined {
    const { drain, end } = this.record;
    if (drain === undefined || end !== undefined) return undefined;
    const work = this.readyRunner?.status().state === "waiting" ? "work that waits for a person" : "its work";
    return `finishing ${work}; it ends by ${new Date(drain.until).toISOString().slice(0, 19)}Z`;
  }

  #updateDetail({ state }: RunnerStatus): string | undefined {
    const isFinishing = this.record.restart?.finishesBy !== undefined && state === "working";
    return isFinishing ? "finishing its turn before it starts with its new persona" : undefined;
  }

  #standbyDetail(): string | undefined {
    if (this.record.standby !== "on") return undefined;
    if (this.record.standsByForTurn !== true) return "stopped until its pools have work";
    if (this.queuedSince !== undefined) return "waiting for a free slot on its manager";
    if (this.record.automaticStandby === undefined) return "stopped until its next turn";
    if (this.isStoppedAndSuspended) return this.record.suspension;
    const end = keptUntil(this.context, this.record.runEndedAt);
    const ending =
      end === undefined ? "" : `; its run failed, so it ends by ${new Date(end).toISOString().slice(0, 16)}Z`;
    return `stopped until its next turn or message${ending}`;
  }

  #usageLimit(): AgentInfo["usageLimit"] {
    const limit = this.readyRunner?.status().usageLimit;
    return limit && { resetsAt: limit.resetsAt };
  }

  #state(): AgentState {
    if (this.record.end !== undefined || this.record.drain !== undefined) return "stopping";
    if (this.record.standby === "on") return this.isStoppedAndSuspended ? "paused" : "idle";
    const state = this.readyRunner?.status().state;
    if (state !== undefined && state !== "stopped") return state;
    // `cotal doctor` takes `restarting` for a problem.
    if (this.isWaking && this.failedStarts === undefined) return "starting";
    return this.record.hasBeenReady ? "restarting" : "starting";
  }
}
