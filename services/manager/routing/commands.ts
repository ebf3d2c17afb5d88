/** The handlers of the `manager` endpoint. They authorise the caller, then ask the managers that have the agents. */
import { actorOf } from "../../../shared/agents/contract/substitute-actor.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import {
  CUSTOM_SPAWN_CLUSTER,
  MANAGER_CLUSTER,
  AGENT_COMMANDS,
  type AgentCommand,
} from "../../../shared/agents/contract/manager.ts";
import * as shape from "../../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import {
  type ActionContext,
  type HandlerTable,
  handlersOf,
  type CallContext,
  type Handlers,
} from "../../../shared/endpoints/server/handlers.ts";
import { isTransient, noAgentError } from "../errors.ts";
import type { Found, HostArgs } from "../host-api.ts";
import type { AgentRecord } from "../host/agent-files.ts";
import { retireAndReleaseName } from "../host/claims.ts";
import { modelsOf } from "../instance-reads.ts";
import { isNoExecution, refuseExecution } from "../no-execution.ts";
import { directoryInWorkspace, storePersona } from "../personas/defined.ts";
import { asksForSandbox } from "../sandbox/in-text.ts";
import { parseDefinedPersona } from "../../../shared/agents/files/defined-persona.ts";
import {
  type RoutingContext,
  actsForAgent,
  assertAdmin,
  assertMayChange,
  locate,
  locateCaller,
  readName,
} from "./access.ts";
import { ALL_OWNERS, type Gathered } from "./fleet.ts";
import { poll, spawn, turn } from "./goals.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { variableDigest } from "../../../shared/agents/programs/variables.ts";
import { loadDefinition } from "../personas/catalog.ts";
import { assertKeepsSandbox } from "../sandbox/spawn-check.ts";
import { awaitSlot } from "./await-slot.ts";
import { AGENT_ERASURE_CLUSTER } from "../../../shared/spaces/contract/erasure.ts";
import { eraseOnManagers } from "./erase.ts";
import { updateAgent } from "./update.ts";

export const managerHandlers = (context: RoutingContext): HandlerTable => ({
  ...agentHandlers(context),
  ...handlersOf(CUSTOM_SPAWN_CLUSTER, {
    "spawn-custom": (args, action) => spawnCustom(context, args, action),
    "await-slot": (args, action) => action.waitFor(awaitSlot(context, args, action)),
  }),
  ...handlersOf(AGENT_ERASURE_CLUSTER, { "agent-erase": (args) => eraseOnManagers(context, args) }),
});

function agentHandlers(context: RoutingContext): HandlerTable {
  const { fleet } = context;
  const status: Handlers<typeof MANAGER_CLUSTER>["status"] = async (_args, { caller }) => {
    const gathered = await fleet.gather("status", null, caller.principal);
    const answering = gathered.answers.map(({ manager }) => manager);
    return {
      managers: gathered.answers.map(({ result }) => result),
      unreachable: unreachable(context, gathered),
      ...(await context.runs?.status(caller.principal.owner, answering)),
    };
  };
  return handlersOf(MANAGER_CLUSTER, {
    ...forwardingHandlers(context),
    spawn: (args, action) => spawn(context, args, action),
    turn: async (args, action) => shape.TurnResult.parse(await turn(context, args, action)),
    ask: async (args, action) => shape.AskResult.parse(await turn(context, args, action)),
    // The agent is the caller, so nobody can take or end another's turn.
    "turn-yield": async (args, { caller }) => {
      const { agentId, info } = await locateCaller(context, caller);
      return fleet.call(info.manager, "turn-yield", { agentId, ...args });
    },
    // The manager that will run the agent is not known yet.
    upload: async (
      piece,
      {
        caller: {
          principal: { owner },
        },
      },
    ) => {
      const { answers, failures } = await context.fleet.gather("upload", { ...piece, owner }, { owner });
      if (answers.length === 0) throw (failures.find(({ error }) => !isNoExecution(error)) ?? refuseExecution()).error;
      return { isComplete: answers.every(({ result }) => result) };
    },
    ps: (args, { caller }) => listAgents(context, caller, args),
    inspect: async ({ agent }, { caller }) => (await locate(context, caller, agent)).info,
    control: async ({ agent, action, updatesPersona = false }, { caller, from }) => {
      if (updatesPersona && action !== "restart") throw badRequest("updatesPersona needs the action restart");
      const { agentId, info } = await locateForChange(context, caller, agent);
      // Only an environment's manager has an `agent` in its authority record.
      if (action.startsWith("restart") && (await context.state.remote(info.manager))?.agent !== undefined) {
        throw notExecuted(
          ErrorCode.FailedPrecondition,
          "an environment starts its agent only once",
          "create a new environment",
        );
      }
      if (updatesPersona) return updateAgent(context, caller, { agentId, info });
      return fleet.call(info.manager, "control", { agentId, action, by: from });
    },
    steer: async ({ agent, ...message }, { caller, from }) => {
      const { agentId, info } = await locateForChange(context, caller, agent);
      return fleet.call(info.manager, "steer", { agentId, ...message, from });
    },
    despawn: (args, { caller }) => despawn(context, caller, args),
    personas: ({ name, repository }, { caller }) => listPersonas(context, caller, name, repository),
    "persona-set": ({ name, text }, { caller }) => setPersona(context, caller, name, text),
    "resolve-agent": ({ name }, { caller }) => listPersonas(context, caller, name),
    status,
    slots: status,
    models: async (_args, { caller }) => {
      const { personas } = await listPersonas(context, caller);
      return { models: modelsOf(personas) };
    },
    "resolve-cwd": async ({ cwd }) => ({ cwd: directoryInWorkspace(context.workspace ?? refuseExecution(), cwd) }),
    "compare-variables": async ({ key, variables }) => {
      if (context.workspace === undefined) refuseExecution();
      const different = variables.filter(
        ({ name, digest }) => variableDigest(key, name, context.variables().env[name] ?? "") !== digest,
      );
      return { different: different.map(({ name }) => name) };
    },
    // Another manager forwards an operation for this one to run.
    peer: (request) => fleet.answerPeer(request),
  });
}

/** Handles the commands that the contract marks `onAgent`. */
function forwardingHandlers(context: RoutingContext) {
  const handlers = AGENT_COMMANDS.map(({ name, effect }) => {
    const handler = async (
      { agent, ...args }: { agent: shape.AgentRef },
      { caller }: CallContext,
    ): Promise<unknown> => {
      const { agentId, info } = await (effect === "write" ? locateForChange : locate)(context, caller, agent);
      return context.fleet.call(info.manager, name, { agentId, ...args } as HostArgs<typeof name>);
    };
    return [name, handler];
  });
  return Object.fromEntries(handlers) as Pick<Handlers<typeof MANAGER_CLUSTER>, AgentCommand["name"]>;
}

function unreachable({ log }: RoutingContext, { failures }: Gathered<unknown>): string[] {
  for (const { manager, error } of failures)
    if (!isTransient(error)) log.warn("A manager's listing failed", { manager, err: error });
  return failures.map(({ manager }) => manager);
}

async function locateForChange(context: RoutingContext, caller: Caller, ref: shape.AgentRef): Promise<Found> {
  const found = await locate(context, caller, ref);
  await assertMayChange(context, caller, found.info);
  return found;
}

async function listAgents(
  context: RoutingContext,
  caller: Caller,
  { allOwners, ...filter }: shape.PsArgs,
): Promise<shape.PsAnswer> {
  if (allOwners === true) await assertAdmin(context, caller);
  const { owner } = caller.principal;
  const gathered = await (allOwners === true
    ? context.fleet.gather("list", filter, { owner: ALL_OWNERS })
    : context.fleet.gather("list", { ...filter, owner }, { owner }));
  const agents = gathered.answers.flatMap(({ result }) => result).toSorted((a, b) => a.spawnedAt - b.spawnedAt);
  return { agents, unreachable: unreachable(context, gathered) };
}

async function despawn(context: RoutingContext, caller: Caller, args: shape.DespawnArgs): Promise<shape.AgentInfo> {
  const cause = { by: dotForm(caller.principal), reason: args.reason ?? "despawned" };
  try {
    const { agentId, info } = await locateForChange(context, caller, args.agent);
    const { drainMs } = args;
    if (drainMs !== undefined) return await context.fleet.call(info.manager, "drain", { agentId, ...cause, drainMs });
    return await context.fleet.call(info.manager, "despawn", { agentId, ...cause });
  } catch (thrown) {
    if (args.force !== true || !(isTransient(thrown) || isCode(thrown, ErrorCode.NotFound))) throw thrown;
    return forceDespawn(context, caller, args.agent, { ...cause, at: Date.now() });
  }
}

/** Retires an agent without its manager. A returning manager finds the identity revoked and stops the process. */
async function forceDespawn(
  context: RoutingContext,
  caller: Caller,
  ref: shape.AgentRef,
  ended: shape.AgentEnd,
): Promise<shape.AgentInfo> {
  const row = await readName(context, caller, ref);
  const uid = "lifecycleUid" in row ? row.lifecycleUid : undefined;
  // `claimant` is the spawn goal that claimed the name. It is null once the name has been released.
  if (row.claimant === null || uid !== (ref.uid ?? uid)) throw noAgentError(row.name);
  const { name, owner, manager, claimant } = row;
  const { persona, run } = claimant.args;
  // Placeholders for what only the missing manager knows.
  const unknown = { personaVersion: "", agent: "", restarts: 0, turns: 0, spawnedAt: 0 };
  const spawnedBy = dotForm(claimant.caller.principal);
  const info: shape.AgentInfo = {
    ...unknown,
    name,
    owner,
    uid,
    manager,
    persona,
    run,
    spawnedBy,
    state: "stopped",
    ended,
  };
  await assertMayChange(context, caller, info);
  await context.runs?.agentWasLost(row);
  await retireAndReleaseName(context, row);
  context.log.warn("An agent was despawned without its manager", { agent: name, owner, manager, by: ended.by });
  return info;
}

/** An agent's children cannot sign in without it, so they end with it. */
export async function despawnChildren(
  { state, fleet }: RoutingContext,
  parent: Pick<AgentRecord, "owner" | "name" | "actor" | "uids">,
): Promise<void> {
  const children = (await state.heldNames()).filter(
    ({ owner, claimant }) =>
      owner === parent.owner &&
      claimant?.caller.principal.actor === actorOf(parent) &&
      parent.uids.includes(claimant.caller.uid),
  );
  const cause = { by: "manager", reason: `its parent ${parent.name} ended` };
  await Promise.all(children.map(({ manager, agentId }) => fleet.call(manager, "despawn", { agentId, ...cause })));
}

async function listPersonas(
  context: RoutingContext,
  caller: Caller,
  name?: string,
  repository?: string,
): Promise<shape.PersonasAnswer> {
  const { owner } = caller.principal;
  const only = repository === undefined ? undefined : await context.runs?.managersOfRepository(owner, repository);
  const gathered = await context.fleet.gather("personas", { owner, name }, { owner, only });
  const all = gathered.answers.flatMap(({ result }) => result);
  const distinct = new Map<string, shape.PersonaInfo>();
  for (const persona of all) {
    const key = `${persona.name} ${persona.source} ${persona.version}`;
    // Managers that have the same persona may have different programs.
    const checks = [...(distinct.get(key)?.checks ?? []), ...(persona.checks ?? [])];
    distinct.set(key, checks.length === 0 ? persona : { ...persona, checks });
  }
  const personas = [...distinct.values()].toSorted((a, b) => a.name.localeCompare(b.name));
  return { personas, unreachable: unreachable(context, gathered) };
}

async function spawnCustom(
  context: RoutingContext,
  args: shape.CustomSpawnArgs,
  action: ActionContext,
): Promise<shape.AgentInfo> {
  const { persona, definition } = args;
  if (definition === undefined) return spawn(context, args, action);
  const define = async (): Promise<object> => {
    if (!definition.save) return checkDefinition(context, action.caller, persona, definition.text);
    // Once it is saved, the agent's manager can no longer compare the two.
    const stored = await context.state.personas(action.caller.principal.owner).read();
    const earlier = stored?.personas.find(({ name }) => name === persona)?.text ?? "";
    const parse = (text: string): Persona => loadDefinition(persona, text).persona;
    if (asksForSandbox(earlier)) assertKeepsSandbox(persona, parse(earlier), parse(definition.text));
    return setPersona(context, action.caller, persona, definition.text);
  };
  if ((await poll(define, action.acceptedAt + shape.SPAWN_READINESS_MS, action.signal)) === undefined)
    throw notExecuted(ErrorCode.Unavailable, `the persona ${persona} could not be checked in time`, "run cotal doctor");
  return spawn(context, args, action);
}

/** Throws unless the caller may define this persona, and returns its warnings. */
async function checkDefinition(
  context: RoutingContext,
  caller: Caller,
  name: string,
  text: string | null,
): Promise<string[]> {
  // Otherwise an agent could rewrite a persona that its owner later spawns with more permissions.
  if (await actsForAgent(context, caller)) {
    throw notExecuted(ErrorCode.PermissionDenied, "a managed agent cannot change personas", "ask its owner");
  }
  return text === null ? [] : [...parseDefinedPersona(text, `${name}.md`).warnings];
}

async function setPersona(
  context: RoutingContext,
  caller: Caller,
  name: string,
  text: string | null,
): Promise<shape.PersonaSetAnswer> {
  const warnings = await checkDefinition(context, caller, name, text);
  if ((await listPersonas(context, caller, name)).personas.some(({ source }) => source === "file")) {
    throw notExecuted(
      ErrorCode.Conflict,
      `${name} is a persona file on a manager's host`,
      "change that file, or choose another name",
    );
  }
  return { changed: await storePersona(context.state, caller.principal.owner, name, text), warnings };
}
