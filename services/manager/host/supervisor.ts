/**
 * Keeps one agent running until its record says that it has ended, and then removes it. Every step can be repeated, so
 * the same loop starts a new agent, adopts one after a manager crash and finishes an interrupted despawn.
 *
 * Invariants
 * 1. Only this loop starts the agent's runner, and only after the previous one is gone.
 * 2. An outage of the broker or a daemon never ends an agent.
 * 3. A name is released only after the agent's processes have exited and its logins are denied.
 */
import { actorOf, substituteActor } from "../../../shared/agents/contract/substitute-actor.ts";
import { isNameAwaitingBroker } from "../../../shared/identity/contract/managed-identities.ts";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import {
  CotalError,
  ErrorCode,
  RETRY_AFTER,
  isUnreachable,
  toCotalError,
} from "../../../shared/core/contract/errors.ts";
import { dashForm } from "../../../shared/core/contract/principals.ts";
import { checkLaunch } from "../../../shared/agents/programs/find.ts";
import type { Failure, RunnerStatus } from "../runner/control/protocol.ts";
import { readStatus } from "../runner/files.ts";
import { readTranscript, shorten } from "../runner/transcript.ts";
import type { AgentRecord, End } from "./agent-files.ts";
import type { Agent } from "./agent.ts";
import { withdrawStaleApprovals } from "./approvals.ts";
import { advanceLaunch, advanceName, reclaimName } from "./claims.ts";
import { finishDrain } from "./drain.ts";
import { currentPersona } from "./fallback.ts";
import { skipFailedFallback } from "./fallback-switch.ts";
import { adoptProcess, notifySenders, startProcess, stopProcess } from "./processes.ts";
import { addCrash, countsFailedStarts, restartPolicy } from "./restart-policy.ts";
import { sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { finishTurns, permissionsOf } from "./update.ts";
import { credentialDigest, variablesError } from "./variables.ts";

const BACKOFF = { baseMs: 250, capMs: 60_000 };
/** How often a running agent's identity is checked, to notice that an operator has revoked it. */
const RECHECK_MS = 60_000;
/** There can be hundreds of such agents, and each is checked anyway before it starts again. */
const AUTOMATIC_STANDBY_RECHECK_MS = 600_000;
const VARIABLES_CHECK_MS = 500;
/** How much of an ended agent's log is kept. */
const LOG_TAIL = { entries: 20, characters: 500 };
const UNEXPLAINED_EXIT = { code: ErrorCode.FailedPrecondition, message: "its runner was stopped by a signal" };
/** A new agent fails if the shared process is lost during this many of its starts. */
const MAX_LOST_STARTS = 3;
const BY_MANAGER = { by: "manager" };

const credentialOf = (record: AgentRecord) => ({
  owner: record.owner,
  actor: actorOf(record),
  secretDigest: record.secretDigest,
});

const isLeaving = ({ record }: Agent): boolean => record.end !== undefined || record.drain !== undefined;

/** Resolves when the agent has been removed or the space closes. Never rejects. */
export async function supervise(agent: Agent): Promise<void> {
  const { closing, log } = agent.context;
  let failures = 0;
  while (!closing.aborted && !agent.isRemoved) {
    const { end, restart, drain, personaVersion } = agent.record;
    try {
      await adoptProcess(agent);
      if (end !== undefined) await remove(agent, end);
      else if (drain !== undefined) await finishDrain(agent, drain);
      else await run(agent).catch((thrown: unknown) => failIfNew(agent, toCotalError(thrown)));
      failures = 0;
    } catch (thrown) {
      if (closing.aborted) return;
      // The failure says nothing about the new version.
      if (agent.record.personaVersion !== personaVersion && agent.record.restart !== undefined) continue;
      const err = toCotalError(thrown);
      if (agent.problem !== err.message)
        log.warn("Cannot supervise an agent; retrying", { agent: agent.record.name, err });
      agent.problem = err.message;
      if (agent.process === undefined)
        agent.failedStarts = { count: (agent.failedStarts?.count ?? 0) + 1, cause: err.message };
      await agent.until(
        () => agent.record.end !== end || agent.record.restart !== restart || agent.record.drain !== drain,
        backoffDelay(BACKOFF, failures),
      );
      failures += 1;
    }
  }
}

/**
 * Ends a new agent that could not start. Rethrows, so that the start is retried, if the error is temporary or the agent
 * has worked before and so has an inbox and a conversation to keep.
 */
function failIfNew(agent: Agent, error: CotalError): void {
  if (error.code === ErrorCode.FailedPrecondition && skipFailedFallback(agent, error.message)) return;
  if (agent.record.hasBeenReady || isUnreachable(error) || error.details.some(({ kind }) => kind === RETRY_AFTER))
    throw error;
  agent.end({ ...BY_MANAGER, state: "failed", reason: error.message, code: error.code, next: error.next });
}

/** Starts the agent if necessary, and returns when something changes. */
async function run(agent: Agent): Promise<void> {
  const { context } = agent;
  const lifecycleUid = await confirmIdentity(agent);
  if (lifecycleUid === undefined)
    return agent.end({ ...BY_MANAGER, state: "stopped", reason: "its identity was revoked" });
  if (agent.record.standby === "on") return standBy(agent);
  if (agent.record.restart !== undefined) {
    await finishTurns(agent);
    if (context.closing.aborted) return;
    await stopProcess(agent, false);
  }
  await withdrawStaleApprovals(agent);
  if (agent.process === undefined && !(await awaitVariables(agent))) return;
  const { goal } = agent.record;
  // The `advance` functions record progress in the rows of the agent's name and spawn, and skip invalid transitions.
  // So the name becomes `launching` only on the first start, and `relaunching` only after a shutdown or a standby.
  await advanceName(context, agent.record, { state: "launching", lifecycleUid }, { state: "relaunching" });
  await advanceLaunch(context, goal, {
    phase: "launching",
    addr: { nameToken: dashForm(credentialOf(agent.record)), lifecycleUid },
  });
  if (agent.process === undefined) await launch(agent);
  if (agent.record.standby === "ending") agent.save({ standby: undefined });
  await advanceLaunch(context, goal, { phase: "launched" });
  await advanceName(context, agent.record, { state: "live", lifecycleUid, runtimeOwner: context.executor });
  agent.problem = undefined;
  await monitor(agent);
}

/** Returns true if the agent can start now. Otherwise it says why not, and returns false when that may have changed. */
async function awaitVariables(agent: Agent): Promise<boolean> {
  const { context, record } = agent;
  const error = variablesError(context, record);
  if (error === undefined) return true;
  agent.problem = `${error.message}; ${error.next}`;
  const mustWait = (): boolean =>
    agent.record === record && !context.closing.aborted && variablesError(context, record) !== undefined;
  const recheckAt = performance.now() + RECHECK_MS;
  while (mustWait() && performance.now() < recheckAt)
    await agent.until(() => agent.record !== record, VARIABLES_CHECK_MS);
  return false;
}

/** Keeps an idle agent stopped. When work arrives, `standby` is `ending` until the agent runs again. */
async function standBy(agent: Agent): Promise<void> {
  await stopProcess(agent, false);
  // The workflow host then stops asking what the agent has used of its run's budget.
  await advanceName(agent.context, agent.record, { state: "preserved" });
  agent.problem = undefined;
  agent.failedStarts = undefined;
  const recheckMs = agent.record.automaticStandby === undefined ? RECHECK_MS : AUTOMATIC_STANDBY_RECHECK_MS;
  await agent.until(() => agent.record.standby !== "on" || isLeaving(agent), recheckMs);
}

/** Enrols a new agent, or checks an existing one. Returns its lifecycle UID, or `undefined` if it has been revoked. */
async function confirmIdentity(agent: Agent): Promise<string | undefined> {
  const { context, record } = agent;
  const previous = record.uids.at(-1);
  const uid = await (previous === undefined ? enrol(agent) : resume(agent));
  if (uid === undefined) return undefined;
  if (uid !== previous) {
    // Restoring a backup gives the agent a new lifecycle, but a surviving process still has a session of the old one.
    await stopProcess(agent, false);
    if (previous !== undefined) await reclaimName(context, record, uid);
    agent.save({ uids: [...record.uids, uid] });
  }
  return uid;
}

/** A replacement does not wait for a missing broker to confirm that its predecessor is disconnected. */
async function enrol(agent: Agent): Promise<string> {
  try {
    return await requestIdentity(agent);
  } catch (thrown) {
    const actor = agent.record.isReplacement && substituteActor(agent.record);
    if (actor === undefined || !isNameAwaitingBroker(thrown)) throw thrown;
    agent.save({ actor });
    agent.context.log.warn("A broker is missing, so an agent gets another actor", {
      agent: agent.record.name,
      actor,
    });
    return requestIdentity(agent);
  }
}

async function requestIdentity({ context, record }: Agent): Promise<string> {
  const { principal, uid } = record.goal.caller;
  const grant = permissionsOf(record.persona);
  const { actor, secretDigest } = credentialOf(record);
  const displayName = actor === record.name ? {} : { name: record.name };
  // The run has another UID if a backup has been restored since the original spawn.
  const runId = record.isReplacement && record.goal.args.run;
  const spawner = runId === undefined ? { ...principal, uid } : { runId };
  return (await context.identities.enrol({ spawner, actor, secretDigest, ...displayName, ...grant })).uid;
}

async function resume({ context, record }: Agent): Promise<string | undefined> {
  try {
    return (await context.identities.resume(credentialOf(record))).uid;
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.NotFound)) return undefined;
    throw thrown;
  }
}

async function launch(agent: Agent): Promise<void> {
  const { launches, worktree, persona, fallback, cwd } = agent.record;
  const personas = [persona, ...(fallback?.fallbacks.map((each) => each.persona) ?? [])];
  if (worktree !== undefined)
    await agent.context.agentWorktrees.ensure(worktree, agent.record.goal, sandboxOf(persona), personas);
  checkLaunch(currentPersona(agent.record), cwd, agent.context.variables().env);
  const digest = credentialDigest(agent.context, agent.record);
  if (digest !== agent.record.credentialDigest) agent.save({ credentialDigest: digest });
  // A restart advances the epoch, which disconnects anything that the last process left behind (§13.1).
  // That takes seconds, so it is skipped for an agent that was only stopped while idle. It is also skipped after a runner
  // in the shared process, which gives no program its credential, and whose hundreds of agents can restart together.
  if (launches > 0 && agent.record.standby === undefined && readStatus(agent.directory).shared === undefined)
    await agent.context.identities.takeOver(credentialOf(agent.record));
  if (!isLeaving(agent)) await startProcess(agent);
}

async function monitor(agent: Agent): Promise<void> {
  const { process, context } = agent;
  const isToldToStop = (): boolean =>
    isLeaving(agent) || agent.record.restart !== undefined || agent.record.standby === "on";
  const isInterrupted = (): boolean => isToldToStop() || process?.exit !== undefined;
  await agent.until(() => isInterrupted() || process?.isReady === true, RECHECK_MS);
  if (process?.isReady === true && !agent.record.hasBeenReady) {
    agent.save({ hasBeenReady: true });
    context.telemetry.spawned(Date.now() - agent.record.spawnedAt);
  }
  if (process?.isReady === true) {
    agent.failedStarts = undefined;
    agent.isWaking = false;
    await agent.until(isInterrupted, RECHECK_MS);
  }
  if (process?.exit === undefined || context.closing.aborted) return;
  agent.process = undefined;
  if (isToldToStop()) return;
  const failure = process.exit.failure ?? UNEXPLAINED_EXIT;
  if (!restartsWithoutBlame(agent, process.exit)) return handleExit(agent, failure, process.isReady);
  // `supervise` starts it again, with a delay that grows while its starts are cut short.
  if (!process.isReady) throw new CotalError(ErrorCode.Unavailable, failure.message);
  context.telemetry.crashed();
  context.log.warn("The process of a model agent has ended; restarting the agent", { agent: agent.record.name });
  agent.save({ restarts: agent.record.restarts + 1 });
}

/** The end of the shared process does not count as a crash of each agent in it, unless that may never restart. */
function restartsWithoutBlame({ record }: Agent, { shared, wasLost, failure }: RunnerStatus): boolean {
  if (shared === undefined || (failure !== undefined && wasLost !== true)) return false;
  if (!record.hasBeenReady && record.launches >= MAX_LOST_STARTS) return false;
  return restartPolicy(record.persona.supervise, record.goal.args.supervise).maxRestarts > 0;
}

function handleExit(agent: Agent, failure: Failure, wasReady: boolean): void {
  const { code, message, next } = failure;
  const { context, record } = agent;
  if (!record.hasBeenReady) return agent.end({ ...BY_MANAGER, state: "failed", reason: message, code, next });
  if (!wasReady && failure !== UNEXPLAINED_EXIT && code !== ErrorCode.Unavailable && skipFailedFallback(agent, message))
    return;
  if (!wasReady && !countsFailedStarts(record.persona.supervise, record.goal.args.supervise))
    throw new CotalError(code, message);
  // A failed start counts as a crash only if the previous launch crashed. Otherwise the likely cause is the
  // environment, such as an API key missing after `cotal up`, so throw to make `supervise` retry with backoff.
  if (!wasReady && record.crashes.at(-1)?.launch !== record.launches - 1) throw new CotalError(code, message);
  // A runner that cannot reach the token exchange or the broker keeps trying until its start times out.
  if (!wasReady && code === ErrorCode.DeadlineExceeded) throw new CotalError(code, message);
  const policy = restartPolicy(record.persona.supervise, record.goal.args.supervise);
  const crashes = addCrash(record.crashes, { launch: record.launches, at: Date.now() }, policy);
  context.telemetry.crashed();
  context.log.warn("An agent crashed", { agent: record.name, crashes: crashes.length });
  if (crashes.length <= policy.maxRestarts) return agent.save({ crashes, restarts: record.restarts + 1 });
  const summary =
    crashes.length === 1 ? "restarts are disabled" : `${crashes.length} crashes in ${policy.windowMs / 1000} s`;
  agent.end({ ...BY_MANAGER, state: "escalated", reason: `${message} (${summary})` });
}

async function remove(agent: Agent, end: End): Promise<void> {
  const { context, record, directory } = agent;
  const warn = (message: string) => (err: unknown) => context.log.warn(message, { agent: record.name, err });
  const runner = agent.process?.isReady === true && agent.process.exit === undefined ? agent.process.runner : undefined;
  await stopProcess(agent, true);
  await context.users?.release(directory).catch(warn("Could not clean up an agent's user; its id stays reserved"));
  await advanceName(context, record, { state: "draining" });
  // A runner that was ready has told the senders itself, unless it crashed.
  if (runner === undefined || runner.status().failure !== undefined)
    await notifySenders(agent).catch(warn("Could not notify an agent's senders"));
  // Despawn children first: they need their parent's grant to tell waiting senders that no answer will come. A child
  // that is missed ends at its next identity check.
  if (record.persona.capabilities !== undefined)
    await context.despawnChildren(record).catch(warn("Could not despawn an agent's children"));
  await context.identities.retire(credentialOf(record));
  await withdrawStaleApprovals(agent);
  if (record.worktree !== undefined)
    await context.agentWorktrees.release(record.worktree).catch(warn("Could not remove a worktree"));
  await advanceName(context, record, { state: "released" });
  if (context.closing.aborted) return;
  const { agentId, uids, goal } = record;
  if (goal.args.team !== undefined) {
    const entries = readTranscript(directory, { limit: Infinity });
    context.earlierLogs.add(record, { agentId, address: `${record.owner}.${actorOf(record)}`, entries });
  }
  const log = readTranscript(directory, { limit: LOG_TAIL.entries }).map((entry) => ({
    ...entry,
    text: shorten(entry.text, LOG_TAIL.characters),
  }));
  context.files.addEnded({
    agentId,
    uids,
    goal,
    end,
    log,
    info: { ...agent.info(), state: end.state, detail: undefined },
  });
  context.files.remove(agentId);
  context.telemetry.ended(end.state);
  context.log.info("An agent has ended", { agent: record.name, owner: record.owner, state: end.state, by: end.by });
  agent.isRemoved = true;
  agent.notify();
}
