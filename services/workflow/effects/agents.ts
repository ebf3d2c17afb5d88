/**
 * The effects that direct agents: `spawn`, `turn`, `ask`, `despawn`, `monitor` and `conclave`, which temporarily joins
 * several agents to one channel. The manager performs them.
 */
import { z } from "zod";
import { personaLabel } from "../../../shared/agents/contract/persona-label.ts";
import { formatPersona } from "../../../shared/agents/files/persona-file.ts";
import { PersonaFields } from "../../../shared/agents/files/persona.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { SLOW_START } from "../../../shared/agents/client/slow-start.ts";
import { isInside } from "../../../shared/workflows/language/engine/journal.ts";
import { Duration } from "../../../shared/workflows/language/library/duration.ts";
import type { EffectRequest, InlinePersona } from "../../../shared/workflows/language/types.ts";
import {
  AGENT_FAILURE,
  AgentFailure,
  AgentInfo,
  AskResult,
  CustomSpawnArgs,
  type SpawnArgs,
  TurnResult,
} from "../../../shared/agents/contract/manager-shapes.ts";
import { AGENT_USAGE, Usage } from "../../../shared/agents/contract/usage.ts";
import { canonicalDigest, digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { concreteChannel, containedIn } from "../../../shared/core/contract/channels.ts";
import { ErrorCode, badRequest } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { fieldsOf } from "../../../shared/requests/contract/json-schema-fields.ts";
import { chargeAgent, chargeTurn, inspectAgent, trackSpawned } from "../budget/agents.ts";
import { checkAdmission } from "../runs/admission.ts";
import { saveAgentUsage, saveStepUsage } from "../store/usage.ts";
import { checkpoint } from "./checkpoint.ts";
import { type Effect, type EffectContext, type Progress, type RecordedStep, succeeded, waiting } from "./effect.ts";
import { failedStep, ignoreRejection } from "../runs/failures.ts";
import { type EndedGoal, type GoalProgress, advanceGoal, cancelGoal, failedGoal, readGoal } from "./goals.ts";
import { RecordedNotices, markConsumed, noticesFor } from "./notices.ts";
import { participantNamed, peekParticipant, promptParticipant, recordedParticipant } from "./participant.ts";
import { channelDenied } from "./post.ts";
import { chatPosition } from "./wait/start-position.ts";
import { adoptWorktree } from "./added-steps.ts";
import { cancelStart, startAgent } from "./start-agent.ts";

const endpoint = EndpointName.Manager;
const DESPAWN_CONCURRENCY = 8;
/** The error code that a workflow program sees for each failure (docs/reference/workflow-errors.md). */
const LANGUAGE_CODES: Partial<Record<AgentFailure, string>> = {
  permit: "L4001",
  down: "L4002",
  deadline: "L4003",
  "no-answer": "L4006",
  "worktree-busy": "L4008",
};

/**
 * Recorded with a `spawn` step, as its `external`. `run` is the run that spawned the agent. It is another run if this
 * one is a fork that adopted the agent instead of spawning its own. `join` lists the channels that the agent joins.
 */
const Spawned = z.object({ name: z.string(), run: z.string(), join: z.array(z.string()) });
/** Recorded with a `conclave` step. `guests` are the members that did not join the channel when they were spawned. */
const Conclave = z.object({ channel: z.string(), guests: z.array(z.string()) });

const TurnStep = TurnResult.omit({ usage: true });

const shortId = (requestId: string): string => digestHex(digestOf(requestId)).slice(0, 10);
const conclaveChannel = (runId: string, name: string): string => `conclave.${runId}.${name}`;

/**
 * Lists the run's spawns, except those with the status `refused`. A fork gives that status to each copied spawn that
 * it must perform again, and until then the entry does not name an agent of this run.
 */
const spawnsOf = ({ entries }: EffectContext): z.infer<typeof Spawned>[] =>
  entries.flatMap(({ kind, status, external }) =>
    kind === "spawn" && status !== "refused" ? (Spawned.safeParse(external).data ?? []) : [],
  );

export const spawn: Effect<"spawn"> = {
  prepare: async ({ row }, { input: { persona, inline, join = [] }, requestId }) => {
    const name = `${personaLabel(persona).replace(/\W/g, "_").slice(0, 40)}_${shortId(requestId)}`;
    return { name, run: row.runId, join, ...(inline && { inline: { ...inline, digest: canonicalDigest(inline) } }) };
  },
  advance: async (run, request) => {
    const { persona, worktree, role } = request.input;
    const args = CustomSpawnArgs.safeParse(spawnArgs(run, request));
    if (!args.success) return failedStep({ code: ErrorCode.BadRequest, message: z.prettifyError(args.error) });
    await adoptWorktree(run, worktree).catch(ignoreMissingWorktree);
    const command = spawnCommandFor(args.data);
    const goal = await startAgent(run, { requestId: request.requestId, command, args: args.data });
    if (goal.status === "waiting") return goal;
    const handle = { agent: args.data.name, persona, ...(worktree && { worktree }), ...(role && { role }) };
    const { name } = Spawned.parse(request.external);
    await trackSpawned(run, name);
    // The program gets no handle with which it could stop this agent.
    if (goal.state === "uncertain") await endAgent(run, name, "it did not become ready");
    // `already-exists` counts as success, because only this step uses the name. After a restore, its agent can exist
    // although the goal does not.
    if (goal.state !== "succeeded" && goal.error?.code !== ErrorCode.AlreadyExists) return failureOf(goal);
    return succeeded(handle, goal.at);
  },
  stop: async (run, step) => {
    await cancelStart(run, step.requestId);
    const name = Spawned.safeParse(step.external).data?.name;
    if (name !== undefined) await endAgent(run, name, "its spawn step was cancelled");
  },
};

function spawnArgs({ row, admission }: EffectContext, { input, external }: EffectRequest<"spawn">): object {
  const { persona, model, variant, role, worktree, permits, supervise, placement, cwd, inline } = input;
  const conclaves = conclaveChannel(row.runId, ">");
  const { allowSubscribe, allowPublish } = admission.ceiling;
  return {
    ...Spawned.parse(external),
    persona,
    model,
    variant,
    role,
    worktree,
    on: placement?.instanceId,
    cwd,
    definition: inline && definitionOf(inline),
    supervise: supervisionOf(supervise),
    permits: permits && { turns: permits.turns, wallClockMs: permits.wallClock },
    // Let the agent use this run's conclave channels, if the run itself may both read and post to them.
    allow: [allowSubscribe, allowPublish].every((list) => containedIn(list, conclaves)) ? [conclaves] : [],
  };
}

function definitionOf({ prompt, save = false, capabilities, ...fields }: InlinePersona): CustomSpawnArgs["definition"] {
  const { subscribe = [], allowSubscribe = subscribe, allowPublish = [] } = fields;
  const lists = { subscribe, allowSubscribe, allowPublish, ...(capabilities?.length && { capabilities }) };
  return { text: formatPersona({ ...fields, ...lists, permissions: "ask", instructions: prompt, metadata: {} }), save };
}

const StandardSupervision = z.strictObject({ restarts: z.int().min(0), window: Duration.default(600_000) });

/** Converts a step's `supervise` option, written as in the standard or a persona file, to the manager's argument. */
function supervisionOf(value: unknown): SpawnArgs["supervise"] {
  const standard = StandardSupervision.safeParse(value).data;
  if (standard) return { maxRestarts: standard.restarts, restartWindowMs: standard.window };
  const { success, data } = PersonaFields.shape.supervise.safeParse(value);
  if (!success) throw badRequest("supervise is invalid", 'use true, false or { restarts: 3, window: "10m" }');
  if (typeof data === "object") return { maxRestarts: data.maxRestarts, restartWindowMs: data.restartWindow };
  if (data === undefined) return undefined;
  // Even the default limits matter, because only with limits does a failed start count as a crash.
  return data ? {} : { maxRestarts: 0 };
}

/** Despawns the run's agents, except adopted ones whose spawning run has not ended. */
export async function despawnAgents(run: EffectContext): Promise<void> {
  const spawners = new Map(spawnsOf(run).map((spawned) => [spawned.name, spawned.run]));
  await mapConcurrent([...spawners], DESPAWN_CONCURRENCY, async ([name, runId]) => {
    const spawner = await run.host.table.read(runId);
    if (spawner === undefined || spawner.end !== undefined) await endAgent(run, name, "its workflow run ended");
  });
}

export const despawn: Effect<"despawn"> = {
  advance: async (run, { input: { agent: name } }) => {
    try {
      const { state } = await callAgent(run, "despawn", name, "its workflow run despawned it");
      if (state === "stopping") return waiting({ at: run.host.now() + SLOW_START.pollMs });
    } catch (thrown) {
      // The manager forgets an agent some time after it has ended.
      if (!isCode(thrown, ErrorCode.NotFound)) throw thrown;
    }
    return succeeded(null);
  },
};

const endAgent = (run: EffectContext, name: string, reason: string): Promise<unknown> =>
  callAgent(run, "despawn", name, reason).catch(ignoreRejection);

/** Also stores what the agent has used so far, because the manager forgets an agent some time after it has ended. */
async function callAgent(
  run: EffectContext,
  command: "inspect" | "despawn",
  name: string,
  reason?: string,
): Promise<AgentInfo> {
  const agent = AgentInfo.parse((await (await run.client()).call(endpoint, command, { agent: { name }, reason })).data);
  // After a fallback, the cost may be that of only one of the agent's programs.
  const used = agent.fallback === undefined ? agent : { tokens: agent.tokens };
  if (agent.turns > 0 || command === "inspect") await saveAgentUsage(run.host.store, run.row.runId, name, used);
  if (command === "despawn") await chargeAgent(run, agent);
  return agent;
}

async function saveUsage(
  run: EffectContext,
  { key, requestId, input }: EffectRequest<"turn" | "ask">,
  goal: EndedGoal,
): Promise<void> {
  const detail = goal.error?.details?.find(({ kind }) => kind === AGENT_USAGE);
  const usage = z.object({ usage: Usage }).safeParse(goal.data ?? detail).data?.usage ?? {};
  await Promise.all([
    saveStepUsage(run.host.store, run.row.runId, key, requestId, usage),
    // An outage of the manager must not hold up a finished turn. The agent's total is unknown until it is read again.
    callAgent(run, "inspect", input.agent).catch(() => saveAgentUsage(run.host.store, run.row.runId, input.agent, {})),
  ]);
}

const callManager = async (run: EffectContext, command: string, args: object): Promise<unknown> =>
  (await run.client()).call(endpoint, command, args);

const stopGoal = (run: EffectContext, { requestId }: RecordedStep): Promise<void> =>
  cancelGoal(run, { endpoint, requestId });

const prompting: Effect<"turn" | "ask"> = {
  prepare: async (run, { input: { agent } }) => {
    // A later `wait(replied(agent))` searches the posts from `after`, so that it finds a reply made during this turn.
    const [after] = await Promise.all([chatPosition(run), run.journal().then((journal) => journal.flush())]);
    // The flush ensures that `noticesFor` sees every earlier step of the journal.
    const participant = participantNamed(run, agent);
    return { agent, after, notices: noticesFor(run, agent), ...(participant && { participant }) };
  },
  advance: async (run, request) => {
    const { agent, deadline, prompt = `Do your part of the workflow step "${request.name}".` } = request.input;
    const { notices } = RecordedNotices.parse(request.external);
    const fullPrompt = [...notices.map(({ text }) => `Notice from the workflow: ${text}`), prompt].join("\n\n");
    const markNotices = async (): Promise<void> => {
      for (const { id } of notices) await markConsumed(run, agent, id, request.key);
    };
    const files = (request.kind === "turn" && request.input.files) || [];
    if (recordedParticipant(request.external)) {
      if (files.length > 0)
        return failedStep({ code: ErrorCode.BadRequest, message: "the participant cannot take files" });
      const progress = await promptParticipant(run, request, fullPrompt);
      await markNotices();
      return progress;
    }
    const goal = await advanceGoal(run, { ...request, endpoint }, request.kind, {
      agent: { name: agent },
      prompt: fullPrompt,
      timeoutMs: deadline,
      ...(files.length > 0 && { files }),
      ...(request.kind === "ask" && schemaArgs(request.input)),
      ...(isInside("once", request.key) && { once: true }),
    });
    await markNotices();
    return replyOf(run, request, goal);
  },
  peek: async (run, request) => {
    if (recordedParticipant(request.external)) return peekParticipant(run, request);
    const goal = await readGoal(run, { ...request, endpoint });
    return goal?.status === "ended" && goal.state !== "cancelled" ? replyOf(run, request, goal) : undefined;
  },
  stop: async (run, step) => (recordedParticipant(step.external) ? checkpoint.stop?.(run, step) : stopGoal(run, step)),
};

const schemaArgs = ({ schema, jsonSchema }: EffectRequest<"ask">["input"]): object =>
  jsonSchema === undefined ? { schema } : { schema: fieldsOf(jsonSchema), jsonSchema };

export const turn: Effect<"turn"> = prompting;
export const ask: Effect<"ask"> = prompting;

async function replyOf(
  run: EffectContext,
  request: EffectRequest<"turn" | "ask">,
  goal: GoalProgress,
): Promise<Progress> {
  if (goal.status === "waiting") return goal;
  await saveUsage(run, request, goal);
  // With a budget, the step does wait for the manager, because the next one may not start until this is counted.
  const agent = run.row.budget && (await inspectAgent(run, request.input.agent).catch(ignoreRejection));
  if (agent !== undefined) await chargeTurn(run, agent, goal.state === "succeeded" || reasonOf(goal) === "no-answer");
  const { state, data, at } = goal;
  if (state === "succeeded")
    return succeeded(request.kind === "ask" ? AskResult.parse(data).value : { ...TurnStep.parse(data), at }, at);
  // The engine counts a `null` answer as one failed attempt of the `ask`.
  return reasonOf(goal) === "no-answer" ? succeeded(null, at) : failureOf(goal);
}

function reasonOf({ state, error }: EndedGoal): AgentFailure | undefined {
  const detail = error?.details?.find(({ kind }) => kind === AGENT_FAILURE);
  return AgentFailure.safeParse(detail?.["reason"]).data ?? (state === "expired" ? "deadline" : undefined);
}

function failureOf(goal: EndedGoal): Progress {
  const reason = reasonOf(goal);
  return failedGoal(goal, reason && LANGUAGE_CODES[reason]);
}

/** The manager already records when every agent stops, so there is nothing to set up. */
export const monitor: Effect<"monitor"> = { advance: async () => succeeded(null) };

export const conclave: Effect<"conclave"> = {
  prepare: async (run, { input, name, requestId }) => {
    const channel = input.channel ?? conclaveChannel(run.row.runId, `${name}-${shortId(requestId)}`);
    const joined = spawnsOf(run).flatMap((spawned) => (spawned.join.includes(channel) ? [spawned.name] : []));
    return { channel, guests: input.members.filter((member) => !joined.includes(member)) };
  },
  advance: async (run, { external }) => {
    const { channel, guests } = Conclave.parse(external);
    const { mayRead, mayPost } = await checkAdmission(run.host.store, run.admission);
    if (![mayRead, mayPost].every((may) => may(concreteChannel(channel)))) throw channelDenied("use", channel);
    for (const name of guests) await callManager(run, "membership", { agent: { name }, action: "join", channel });
    return succeeded({ channel });
  },
  stop: async (run, { external }) => {
    const { channel, guests = [] } = Conclave.safeParse(external).data ?? {};
    for (const name of guests) {
      await callManager(run, "membership", { agent: { name }, action: "leave", channel }).catch(ignoreRejection);
    }
  },
};

/** If the forked run's worktree has no record, it cannot be adopted, and the fork gets a new one. */
function ignoreMissingWorktree(thrown: unknown): void {
  if (!isCode(thrown, ErrorCode.NotFound)) throw thrown;
}

/** A repeated step must submit the same command as its first attempt, so this choice cannot change. */
function spawnCommandFor({ cwd, definition }: CustomSpawnArgs): "spawn" | "spawn-custom" {
  return (cwd ?? definition) === undefined ? "spawn" : "spawn-custom";
}
