/**
 * The actions `spawn`, `turn` and `ask`. Any manager may get a goal, and another one gets it again after a crash, so
 * these handlers keep no state: they repeat an idempotent request to the agent's manager until it has a result.
 */
import { personaLabel } from "../../../shared/agents/contract/persona-label.ts";
import { pause, unlessAborted, waitAtMost } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import {
  type AgentInfo,
  type AskArgs,
  type CustomSpawnArgs,
  SPAWN_READINESS_MS,
  type TurnArgs,
} from "../../../shared/agents/contract/manager-shapes.ts";
import { canonicalDigest, digestHex } from "../../../shared/core/contract/canonical.ts";
import {
  type CotalError,
  ErrorCode,
  Outcome,
  notExecuted,
  toCotalError,
} from "../../../shared/core/contract/errors.ts";
import { UncertainOutcome } from "../../../shared/actions/contract/goal.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import type { AuthorityRow } from "../../../shared/identity/rows/authorities.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import type { ActionContext } from "../../../shared/endpoints/server/handlers.ts";
import { agentError, isTransient } from "../errors.ts";
import { type Found, type HostResult, WAIT_MS } from "../host-api.ts";
import { agentIdOf, claimLaunch } from "../host/claims.ts";
import { isNoExecution, refuseExecution } from "../no-execution.ts";
import { type RoutingContext, locate } from "./access.ts";
import { place, placedWorktree, readPlacement } from "./placement.ts";
import { noManagerError, removedRemote, resolveManager } from "./remotes.ts";
import type { MovableRun, TurnOutcome } from "./run-managers.ts";

const RETRY_MS = 250;
/** How long a cancellation waits for the agent's manager. */
export const CANCEL_MS = 30_000;
/** A remote manager that is silent for this long has probably lost its network, so the spawn fails. */
export const REMOTE_SILENCE_MS = 10_000;
/** Leaves time to report that the agent is still starting before the goal times out without that detail. */
const READINESS_MARGIN_MS = 250;

/** Repeats `attempt` until it returns a value. Returns `undefined` once the deadline has passed. */
export async function poll<T>(
  attempt: () => Promise<T | undefined>,
  deadline: number,
  signal: AbortSignal,
): Promise<T | undefined> {
  do {
    signal.throwIfAborted();
    try {
      const result = await unlessAborted(attempt(), signal);
      if (result !== undefined) return result;
    } catch (thrown) {
      if (!isTransient(thrown) || thrown instanceof UncertainOutcome) throw thrown;
      await pause(RETRY_MS, signal);
    }
  } while (Date.now() < deadline);
  signal.throwIfAborted();
  return undefined;
}

export async function spawn(context: RoutingContext, args: CustomSpawnArgs, action: ActionContext): Promise<AgentInfo> {
  const { principal, uid } = action.caller;
  if (args.run !== undefined && runActor(args.run) !== principal.actor) {
    throw notExecuted(ErrorCode.PermissionDenied, "only a workflow run can spawn agents for itself", "omit run");
  }
  const goal: SpawnGoal = { caller: { principal, uid }, goalId: action.goalId, gen: action.seq, args };
  const deadline = action.acceptedAt + SPAWN_READINESS_MS - READINESS_MARGIN_MS;
  let launching: Promise<HostResult<"launch">> | undefined;
  let isStarting = false;
  const attempt = async (): Promise<AgentInfo | undefined> => {
    launching = launch(context, goal, action.acceptedAt);
    const result = await waitAtMost(launching, Math.max(READINESS_MARGIN_MS, deadline - Date.now()));
    isStarting ||= result === "starting";
    return typeof result === "object" ? result : undefined;
  };
  const info = await poll(attempt, deadline, action.signal).catch(async (thrown: unknown) => {
    if (isCode(action.signal.reason, ErrorCode.Cancelled)) {
      const cancel = () => poll(() => cancelSpawn(context, goal, action.from), Date.now() + CANCEL_MS, context.closing);
      await cancel();
      // A launch that is under way may not have created the agent yet.
      await launching?.then(cancel, cancel);
    }
    throw thrown;
  });
  if (info !== undefined) return info;
  const status = isStarting ? "is still starting" : "has not been confirmed by its manager";
  throw new UncertainOutcome(
    `${args.name ?? personaLabel(args.persona)} ${status} after ${SPAWN_READINESS_MS / 1000} s`,
    {
      details: isStarting ? [{ kind: "ai.cotal.goal.entity-running" }] : [],
      next: "check cotal ps and cotal logs before spawning it again",
    },
  );
}

async function launch(context: RoutingContext, goal: SpawnGoal, acceptedAt: number): Promise<HostResult<"launch">> {
  const claimedBy = (await context.state.launch(goal).read())?.executor.instanceId;
  const movable = goal.args.on === undefined ? await context.runs?.movableRunFor(goal) : undefined;
  if (movable !== undefined) return launchWithRun(context, movable, goal, claimedBy);
  const manager = claimedBy ?? (await placeAgent(context, goal, acceptedAt));
  const remote = manager === context.executor.instanceId ? undefined : await context.state.remote(manager);
  const result = await (remote === undefined
    ? context.fleet.call(manager, "launch", goal)
    : launchRemotely(context, remote, goal));
  if (result === "declined" && claimedBy !== undefined) throw noCapacityError();
  return result;
}

/** For a run that can move. `declined` means that the caller must try again. */
async function launchWithRun(
  context: RoutingContext,
  { manager, whenReady }: MovableRun,
  goal: SpawnGoal,
  claimedBy: string | undefined,
): Promise<HostResult<"launch">> {
  const result = await whenReady(async () => {
    // The workflow host then looks for the agent's replacement, and spawns it again if there is none.
    if ((claimedBy ?? manager) !== manager)
      throw new UncertainOutcome("the run moved to another manager during the spawn");
    const launched = await context.fleet.call(manager, "launch", goal);
    if (launched === "declined" && (await context.state.launch(goal).read()) === undefined) throw noCapacityError();
    return launched;
  });
  return result ?? "declined";
}

/** A remote manager cannot claim a goal, so claim the goal for it. The claim proves who requested the agent. */
async function launchRemotely(
  { state, fleet }: RoutingContext,
  remote: AuthorityRow,
  goal: SpawnGoal,
): Promise<HostResult<"launch">> {
  const { instanceId, owner, agent } = remote;
  if (owner !== goal.caller.principal.owner) throw noManagerError(instanceId);
  if ((await claimLaunch({ state, executor: { instanceId, processEpoch: 0 } }, goal)) === undefined) return "declined";
  // `agent` is set if the remote manager is an environment, which runs that one agent and never restarts it.
  const limits = agent && { name: goal.args.name ?? agent.actor, supervise: { maxRestarts: 0 } };
  return fleet.call(instanceId, "launch", { ...goal, args: { ...goal.args, ...limits } });
}

async function cancelSpawn({ state, fleet }: RoutingContext, goal: SpawnGoal, by: string): Promise<true> {
  const manager = (await state.launch(goal).read())?.executor.instanceId;
  const agentId = agentIdOf(goal);
  if (manager !== undefined && (await fleet.call(manager, "find", { agentId })) !== null) {
    await fleet.call(manager, "despawn", { agentId, by, reason: "its spawn was cancelled" });
  }
  return true;
}

/** An agent with a run's worktree goes to the manager that has the worktree. */
async function placeAgent(context: RoutingContext, goal: SpawnGoal, acceptedAt: number): Promise<string> {
  const { on, run, worktree } = goal.args;
  // `on` names the manager that the caller wants. Otherwise, all eligible managers report their free capacity.
  const wanted = on && (await resolveManager(context, goal.caller.principal.owner, on));
  if (run === undefined || worktree === undefined) return chooseManager(context, goal, acceptedAt, wanted);
  const placed = placedWorktree(goal.caller, worktree);
  const only = wanted ?? (await readPlacement(context, placed));
  const chosen = await chooseManager(context, goal, acceptedAt, only);
  const holder = await place(context, placed, chosen);
  return wanted ?? holder;
}

/** Prefers the most free capacity. A run's agents with Git worktrees stay on one manager, to share its repository. */
async function chooseManager(
  context: RoutingContext,
  goal: SpawnGoal,
  acceptedAt: number,
  wanted: string | undefined,
): Promise<string> {
  const { owner } = goal.caller.principal;
  const only = wanted ?? (await context.runs?.managersOf(goal.caller));
  const { answers, failures } = await context.fleet.gather("offer", goal, { owner, only });
  if (only === undefined && goal.args.worktree !== undefined && !answers.some(({ result }) => result.hasRun))
    await context.runs?.assertInterchangeable(
      owner,
      answers.map(({ manager }) => manager),
    );
  const affinity = ({ hasRun }: HostResult<"offer">): number => Number(hasRun && goal.args.worktree !== undefined);
  const [best] = answers
    .filter(({ result }) => result.freeSlots > 0)
    .toSorted((a, b) => affinity(b.result) - affinity(a.result) || b.result.freeSlots - a.result.freeSlots);
  if (best !== undefined) return best.manager;
  // Managers that are configured to run no agents (`execution: none`) do not count as failures.
  const errors = failures.map(({ error }) => error).filter((error) => !isNoExecution(error));
  if (answers.length === 0 && errors.length === 0) refuseExecution();
  // A manager that timed out may only be slow, so throw its transient error to make `poll` ask again.
  const isEarly = Date.now() < acceptedAt + REMOTE_SILENCE_MS;
  for (const { manager, error } of failures) {
    const isTimeout = isTransient(error) && error.outcome === Outcome.Unknown;
    if (isTimeout && (isEarly || (await context.state.remote(manager)) === undefined)) throw error;
  }
  if (answers.length > 0) throw noCapacityError();
  const specific = errors.find((error) => error.code !== ErrorCode.NotFound && !isTransient(error));
  if (specific !== undefined) throw specific;
  // A manager that did not answer may have the persona, so this is not a definite `not-found`.
  const silent = errors.find(isTransient);
  if (silent === undefined) throw toCotalError(errors[0]);
  const reserved = await context.runs?.reservedManager(goal.caller);
  if (reserved !== undefined && reserved === wanted && (await removedRemote(context, reserved)) === undefined)
    throw silent;
  const message = `no reachable manager can start ${personaLabel(goal.args.persona)}, and ${silent.message}`;
  throw agentError("down", { code: ErrorCode.Unavailable, message, next: "check cotal persona list and cotal doctor" });
}

export const noCapacityError = (): CotalError =>
  agentError("capacity", {
    code: ErrorCode.ResourceExhausted,
    message: "every manager that has this persona is full",
    next: "despawn an agent, raise COTAL_MANAGER_CAPACITY, or start another manager",
  });

export async function turn(
  context: RoutingContext,
  args: TurnArgs | AskArgs,
  action: ActionContext,
): Promise<TurnOutcome> {
  const { agent: ref, timeoutMs = Infinity, ...request } = args;
  const { caller, from, signal, traceparent } = action;
  const deadline = action.acceptedAt + timeoutMs;
  const turnId = digestHex(canonicalDigest([caller.uid, action.goalId, action.seq]));
  const requester = await action.requester();
  const madeFor = { kind: "turn", submitter: { ...caller.principal, uid: caller.uid }, id: action.requestId } as const;
  // Once the agent is found, pin its UID, so that a retry cannot reach a successor with the same name.
  let pinned = ref;
  const find = async (): Promise<Found> => {
    const found = await locate(context, caller, pinned);
    pinned = { ...ref, uid: found.info.uid };
    return found;
  };
  const send = async ({ agentId, info }: Found, prompt: string): Promise<TurnOutcome | undefined> => {
    signal.throwIfAborted();
    const waitMs = Math.min(WAIT_MS, deadline - Date.now());
    const forwarded = { ...request, prompt, agentId, turnId, from, requester, madeFor, traceparent, waitMs };
    return (await context.fleet.call(info.manager, "turn", forwarded)) ?? undefined;
  };
  const attempt = async (): Promise<TurnOutcome | undefined> => {
    const { prompt } = request;
    const movable = await context.runs?.movableRunOf(caller);
    if (movable === undefined) return send(await find(), prompt);
    return movable.whenReady(async () => {
      // Here the turn must reach a successor, which is the agent's replacement.
      const found = await locate(context, caller, ref);
      const stored = { ...found, turnId, prompt, writesFiles: !("schema" in args) };
      return movable.takeTurn(stored, (whole) => send(found, whole));
    });
  };
  const cancel = async (): Promise<void> => {
    const sendCancel = ({ agentId, info }: Found): Promise<null> =>
      context.fleet.call(info.manager, "cancelTurn", { agentId, turnId });
    await poll(() => find().then(sendCancel), Date.now() + CANCEL_MS, context.closing).catch(() => undefined);
  };
  const result = await action.waitFor(poll(attempt, deadline, signal)).catch(async (thrown: unknown) => {
    // An abort with `unavailable` means that another manager continues the goal, so the turn must keep running.
    if (signal.aborted && !isCode(signal.reason, ErrorCode.Unavailable)) await cancel();
    throw thrown;
  });
  if (result !== undefined) return result;
  await cancel();
  const message = `${ref.name} did not finish its turn within ${timeoutMs / 1000} s`;
  throw agentError("deadline", {
    code: ErrorCode.DeadlineExceeded,
    message,
    next: `read cotal logs ${ref.name}, or allow more time`,
  });
}
