/**
 * Restarts an agent with an edited persona. It keeps its identity and directory, and so its inbox and conversations.
 *
 * Invariant: the new persona and the restart that applies it are one write, so the next manager process completes it.
 */
import { UPDATE_WAIT_MS } from "../../../shared/agents/contract/manager-shapes.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { originOf } from "../../../shared/agents/programs/variables.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { HostArgs, HostResult } from "../host-api.ts";
import type { AgentRecord, Fallback } from "./agent-files.ts";
import type { Agent } from "./agent.ts";
import { needsSlot } from "./slotless.ts";
import { planSpawn } from "./spawn-plan.ts";

/** Returns how many agents like this one may start now. */
type RoomFor = (record: AgentRecord) => number;

/** What an agent with this persona may do in its space. */
export function permissionsOf(persona: Persona): HostResult<"planUpdate">["permissions"] {
  const { allowSubscribe, allowPublish, role, capabilities = [] } = persona;
  return { allowSubscribe, allowPublish, capabilities, ...(role === undefined ? {} : { role }) };
}

export async function planUpdate(agent: Agent, roomFor: RoomFor): Promise<HostResult<"planUpdate">> {
  const { personaVersion, persona } = await planAgain(agent, roomFor);
  return { version: personaVersion, permissions: permissionsOf(persona) };
}

export async function beginUpdate(agent: Agent, { version, by }: HostArgs<"update">, roomFor: RoomFor): Promise<void> {
  const { persona, personaVersion, cwd, fallback } = await planAgain(agent, roomFor);
  const { record, context } = agent;
  if (personaVersion !== version)
    throw notExecuted(ErrorCode.Conflict, `the persona of ${record.name} has just been changed again`, "try again");
  context.log.info("Updating an agent's persona", { agent: record.name, by });
  // Another A2A server does not have its conversations. Those of a model agent are in the space.
  const isModel = persona.agent === "model" && record.persona.agent === "model";
  const fresh = record.restart?.fresh === true || (!isModel && originOf(persona) !== originOf(record.persona));
  agent.failedStarts = undefined;
  agent.problem = undefined;
  agent.save({
    persona,
    personaVersion,
    cwd,
    fallback: fallback && { ...fallback, switches: switchesAfterUpdate(record.fallback) },
    crashes: [],
    credentialDigest: undefined,
    restart: { fresh, finishesBy: Date.now() + UPDATE_WAIT_MS },
  });
}

/** An update returns the agent to its own persona, which counts as a switch if it was running a fallback. */
const switchesAfterUpdate = (fallback: Fallback | undefined): number =>
  fallback === undefined ? 0 : fallback.switches + Number(fallback.current !== 0);

/** Returns the record that the agent's spawn would have now. */
async function planAgain({ context, record }: Agent, roomFor: RoomFor): Promise<AgentRecord> {
  const { goal, worktree, name } = record;
  const planned = await planSpawn(context, { ...goal, args: { ...goal.args, resume: undefined } });
  if (needsSlot(context, planned) && !needsSlot(context, record) && roomFor(planned) === 0) {
    throw notExecuted(
      ErrorCode.ResourceExhausted,
      `the new persona of ${name} starts a program, and its manager has no free slot`,
      "despawn an agent, or raise COTAL_MANAGER_CAPACITY",
    );
  }
  if (planned.worktree?.path === worktree?.path) return planned;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the persona's cwd is now in another repository than the worktree of ${name}`,
    "despawn the agent, and spawn it again",
  );
}

/** Lets the runner finish its running turns before a restart, because a repeated turn can repeat a tool call. */
export async function finishTurns(agent: Agent): Promise<void> {
  const { process, record } = agent;
  const withinMs = (record.restart?.finishesBy ?? 0) - Date.now();
  if (process === undefined || withinMs <= 0 || !record.hasBeenReady) return;
  const waiting = new AbortController();
  let hasReplied = false;
  // A runner that cannot do this is restarted at once, and its turns are repeated.
  const onReply = (): void => {
    hasReplied = true;
    agent.notify();
  };
  process.runner.call("finishTurns", { withinMs }, waiting.signal).then(onReply, onReply);
  const mustStopNow = (): boolean => agent.record.end !== undefined || agent.record.restart?.finishesBy === undefined;
  await agent.until(() => hasReplied || process.exit !== undefined || mustStopNow(), withinMs);
  waiting.abort();
}
