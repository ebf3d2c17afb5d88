/**
 * Passes the manager's `turn` and `ask` commands to an agent's runner, which stores the result under the turn's id.
 * Also enforces the spawn's `permits`, which limit the number of these turns and the time since the spawn.
 */
import { resolve } from "node:path";
import type { UploadedFile } from "../../../shared/agents/contract/uploads.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { AGENT_USAGE } from "../../../shared/agents/contract/usage.ts";
import { CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { agentDownError, agentError } from "../errors.ts";
import type { HostArgs, HostResult } from "../host-api.ts";
import type { TurnResult } from "../runner/control/protocol.ts";
import { readStatus } from "../runner/files.ts";
import { notAcceptedError, senderFilter } from "../../../shared/messaging/contract/accept-from.ts";
import type { Agent } from "./agent.ts";

/** Even after a deadline, a runner gets this long to return a result that it already has. */
const MIN_WAIT_MS = 250;
const STATUS_WAIT = { attempts: 400, pauseMs: 5 };

/** Returns `null` if the turn has not ended after `args.waitMs`. Call again with the same `turnId` to keep waiting. */
export async function runTurn(agent: Agent, args: HostArgs<"turn">): Promise<HostResult<"turn">> {
  const { name, owner, persona, spawnedAt, goal } = agent.record;
  // The runner checks this too, but a refused turn must not use a permit.
  if (!senderFilter(owner, persona.acceptFrom)(args.from)) throw notAcceptedError(name, args.from);
  const permitEndsAt = spawnedAt + (goal.args.permits?.wallClockMs ?? Infinity);
  usePermit(agent, args.turnId, permitEndsAt);
  recordAdoption(agent, args.from);
  const outcome = await awaitOutcome(
    agent,
    args,
    Math.max(MIN_WAIT_MS, Math.min(args.waitMs, permitEndsAt - Date.now())),
  );
  // The end of this turn may be what has completed a drain.
  const isFinishedInDrain = outcome !== undefined && agent.record.drain !== undefined;
  if (agent.record.end !== undefined && !isFinishedInDrain) throw agentDownError(name, agent.record.end.reason);
  if (outcome !== undefined) return untilCounted(agent).then(() => resultOf(name, outcome));
  if (Date.now() < permitEndsAt) return null;
  await cancelTurn(agent, args.turnId);
  throw permitError(name, "time");
}

/** A runner reports its status after a turn's result. Whoever has the result must find the turn in the agent's totals. */
async function untilCounted(agent: Agent): Promise<void> {
  const { turns } = readStatus(agent.directory);
  for (let n = 0; n < STATUS_WAIT.attempts && agent.info().turns < turns; n += 1)
    await pause(STATUS_WAIT.pauseMs, agent.context.closing);
}

export async function cancelTurn(agent: Agent | undefined, id: string): Promise<null> {
  if (agent?.process?.exit === undefined) await agent?.process?.runner.call("cancelTurn", { id });
  return null;
}

function recordAdoption(agent: Agent, from: string): void {
  const { goal, adoptedBy } = agent.record;
  const actor = parseDotForm(from)?.actor ?? "";
  const isOtherRun = goal.args.run !== undefined && isRunActor(actor) && actor !== goal.caller.principal.actor;
  if (isOtherRun && actor !== adoptedBy) agent.save({ adoptedBy: actor, runEndedAt: undefined });
}

function usePermit(agent: Agent, turnId: string, endsAt: number): void {
  const { name, turnIds, goal } = agent.record;
  const { permits } = goal.args;
  if (permits === undefined || turnIds.includes(turnId)) return;
  if (turnIds.length >= (permits.turns ?? Infinity)) throw permitError(name, "turns");
  if (Date.now() >= endsAt) throw permitError(name, "time");
  agent.save({ turnIds: [...turnIds, turnId] });
}

const permitError = (name: string, what: string): CotalError =>
  agentError("permit", {
    code: ErrorCode.ResourceExhausted,
    message: `${name} has used all of its permitted ${what}`,
    next: "spawn the agent with larger permits",
  });

/** Returns `undefined` if the turn has not ended yet, or must be repeated on the next runner. */
async function awaitOutcome(agent: Agent, args: HostArgs<"turn">, waitMs: number): Promise<TurnResult | undefined> {
  const runner = agent.readyRunner;
  const hasChanged = (): boolean => agent.readyRunner !== runner || agent.record.end !== undefined;
  if (runner === undefined) {
    await agent.until(hasChanged, waitMs);
    return;
  }
  const { turnId: id, from, prompt, schema, jsonSchema, attempts, once, traceparent, requester, madeFor } = args;
  const { run } = agent.record.goal.args;
  const files = args.files?.map((file) => ({ ...file, source: uploadedPath(agent, from, file) }));
  const waiting = new AbortController();
  const stopped = agent.until(() => waiting.signal.aborted || hasChanged(), waitMs).then(() => waiting.abort());
  try {
    return await runner.call(
      "turn",
      { id, from, files, prompt, schema, jsonSchema, attempts, once, traceparent, requester, madeFor, run },
      waiting.signal,
    );
  } catch (thrown) {
    if (!waiting.signal.aborted && !isCode(thrown, ErrorCode.Unavailable)) throw thrown;
    await stopped;
    return undefined;
  } finally {
    waiting.abort();
    agent.notify();
  }
}

function uploadedPath({ context }: Agent, from: string, { name, sha256 }: UploadedFile): string {
  const path = context.uploads.find(from.slice(0, from.indexOf(".")), sha256);
  if (path !== undefined) return resolve(path);
  const next = "attach it again while that manager runs; a file is removed after a week without use";
  throw notExecuted(ErrorCode.NotFound, `the agent's manager does not have the file ${name}`, next);
}

function resultOf(name: string, outcome: TurnResult): HostResult<"turn"> {
  const { usage } = outcome;
  switch (outcome.status) {
    case "answered":
      return { value: outcome.value, usage };
    case "done":
    case "blocked":
    case "handoff":
      return {
        status: outcome.status,
        to: outcome.to,
        note: outcome.note,
        questions: outcome.questions,
        usage,
        steered: outcome.steered,
      };
    default: {
      const message = `${name} did not complete the turn: ${outcome.note}`;
      const [code, next] = [ErrorCode.FailedPrecondition, `read cotal logs ${name}`];
      const details = usage === undefined ? [] : [{ kind: AGENT_USAGE, usage }];
      throw outcome.status === "unanswered"
        ? agentError("no-answer", { code, message, next }, details)
        : new CotalError(code, message, { next, details });
    }
  }
}
