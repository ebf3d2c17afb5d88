/** Implements `Agents.waitUntilServing`. */
import { pollInterval } from "../../core/async/timings.ts";
import { pause } from "../../core/async/wait.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import type { AgentInfo } from "../contract/manager-shapes.ts";

/** Options of `Agents.waitUntilServing`. */
export type ServingOptions = {
  /** How long the agent may take to begin serving. Default: 60 seconds. */
  readonly timeoutMs?: number | undefined;
  /** How long it must then keep serving, without a restart. Default: 3 seconds. */
  readonly stableMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
};

/** `since` is when the agent was first seen like this, by `performance.now()`. */
type Observation = { readonly info: AgentInfo; readonly since: number };

const POLL_MS = pollInterval(250);
/** A program's session reports to its runner a moment after it has come online. */
const MIN_UNKNOWN_MS = 2000;

/** `read` gets the agent as it was last seen, so that a later agent of the same name is not mistaken for it. */
export async function waitUntilServing(
  read: (last: AgentInfo | undefined) => Promise<AgentInfo>,
  { timeoutMs = 60_000, stableMs = 3000, signal = new AbortController().signal }: ServingOptions,
): Promise<AgentInfo> {
  const deadline = performance.now() + timeoutMs;
  let last: Observation | undefined;
  while (!signal.aborted) {
    const seen = last?.info;
    const info = await retryTransient(() => read(seen), signal, Math.max(0, deadline - performance.now()));
    const now = performance.now();
    const since: number = last !== undefined && isUnchanged(last.info, info) ? last.since : now;
    last = { info, since };
    if (info.ended !== undefined || info.state === "stopping") throw endedError(info);
    if (info.serving === true && now - since >= stableMs) return info;
    const isUnknown = info.serving === undefined && isUp(info);
    if (isUnknown && now - since >= Math.max(stableMs, MIN_UNKNOWN_MS)) throw unknownError(info);
    const isUnderObservation = (info.serving === true || isUnknown) && since <= deadline;
    if (now >= deadline && !isUnderObservation) throw notServingError(info);
    await pause(POLL_MS, signal);
  }
  throw notExecuted(ErrorCode.Cancelled, "the wait for the agent was cancelled");
}

const isUp = ({ state }: AgentInfo): boolean => state === "idle" || state === "working";

const isUnchanged = (before: AgentInfo, now: AgentInfo): boolean =>
  before.serving === now.serving && before.runnerPid === now.runnerPid && before.restarts === now.restarts;

function endedError({ name, ended }: AgentInfo): CotalError {
  const what = ended === undefined ? "is being despawned" : `has ended: ${ended.reason}`;
  return notExecuted(ErrorCode.FailedPrecondition, `${name} ${what}`, `read cotal logs ${name}`);
}

const unknownError = ({ name }: AgentInfo): CotalError =>
  notExecuted(
    ErrorCode.Unimplemented,
    `${name} is running, but does not report whether it takes requests`,
    "for agent: program, upgrade the cotal package that the program imports",
  );

function notServingError(info: AgentInfo): CotalError {
  const message = `${info.name} does not take requests: ${whyNotServing(info)}`;
  return notExecuted(ErrorCode.DeadlineExceeded, message, `read cotal logs ${info.name}`);
}

function whyNotServing(info: AgentInfo): string {
  const { state, detail, role, agent, restarts, serving } = info;
  if (!isUp(info)) return detail ?? `it is ${state}`;
  if (restarts > 0 && (serving !== false || agent === "program")) return "it has restarted, and has not settled since";
  if (agent === "program" && role !== undefined && serving === false)
    return `its program has not called session.onRequest for the role ${role}`;
  return detail ?? "it did not become ready in time";
}
