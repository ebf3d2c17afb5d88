/** Turns a spawn request into an agent's record. It reserves nothing, so a rejected request leaves nothing behind. */
import { isAbsolute } from "node:path";
import { type Persona, defaultAgentName } from "../../../shared/agents/files/persona.ts";
import type { SpawnArgs } from "../../../shared/agents/contract/manager-shapes.ts";
import { channelPattern } from "../../../shared/core/contract/channels.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import { newAgentSecret } from "../../../shared/daemon/managed-identities.ts";
import { loadDefinition } from "../personas/catalog.ts";
import { directoryInside, personaDirectory } from "../personas/defined.ts";
import { resolveFallbacks } from "../../../shared/agents/programs/fallback.ts";
import { checkLaunch } from "../../../shared/agents/programs/find.ts";
import type { AgentRecord } from "./agent-files.ts";
import { agentIdOf } from "./claims.ts";
import type { HostContext } from "./context.ts";
import { sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { assertKeepsSandbox } from "../sandbox/spawn-check.ts";
import { requireBubblewrap } from "../../../shared/agents/sandbox/bubblewrap.ts";
import { missingVariablesError } from "./variables.ts";

/** Throws if the persona, its program, its directory or the transcript to resume from is missing or invalid. */
export async function planSpawn(context: HostContext, goal: SpawnGoal): Promise<AgentRecord> {
  const { catalog, workspace, agentWorktrees: worktrees, transcripts, users } = context;
  const { env } = context.variables();
  const { args } = goal;
  const { owner } = goal.caller.principal;
  // Read only to fail early if the transcript is missing or invalid.
  if (args.resume !== undefined) transcripts.read(owner, args.resume);
  const loaded = args.definition
    ? loadDefinition(args.persona, args.definition.text)
    : await catalog.load(owner, args.persona);
  const persona = withOverrides(loaded.persona, args);
  // An existing persona that cannot be loaded has no sandbox to compare, and cannot be spawned either.
  if (
    args.definition !== undefined &&
    (await catalog.list(owner, args.persona)).some(({ problem }) => problem === undefined)
  )
    assertKeepsSandbox(args.persona, (await catalog.load(owner, args.persona)).persona, persona);
  const sandbox = sandboxOf(persona);
  const own = personaDirectory(workspace, loaded);
  const cwd = args.cwd === undefined ? own : requestedDirectory(persona, own, args.cwd);
  const { preset } = checkLaunch(persona, cwd, env);
  const missingVariables = missingVariablesError(context, { ...persona, agent: preset });
  if (missingVariables !== undefined) throw missingVariables;
  if (sandbox !== undefined) requireBubblewrap({ env, hasOwnHome: users !== undefined });
  const planned = args.worktree === undefined ? undefined : await worktrees.plan(cwd, args.worktree, args.run, sandbox);
  if (planned && args.cwd !== undefined && !(await worktrees.hasDirectory(planned.worktree, planned.cwd))) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `cwd ${JSON.stringify(args.cwd)} has no committed files, so the worktree ${args.worktree} does not contain it`,
      "commit a file in that directory, or spawn without cwd or without worktree",
    );
  }
  const chain =
    (persona.fallback ?? persona.offerFallback) === undefined
      ? undefined
      : resolveFallbacks(
          { name: args.persona, source: loaded.source, persona: { ...persona, agent: preset } },
          await catalog.finder(owner),
          (next) =>
            checkLaunch(next, args.cwd === undefined ? own : requestedDirectory(next, own, args.cwd), env).preset,
        );
  return {
    v: 1,
    agentId: agentIdOf(goal),
    owner,
    name: args.name ?? defaultAgentName(persona.name),
    goal,
    spawnedAt: Date.now(),
    persona: { ...persona, agent: preset },
    fallback: chain && { ...chain, current: 0, switches: 0, leftAt: {} },
    personaVersion: loaded.version,
    ...(planned ?? { cwd }),
    ...newAgentSecret(),
    uids: [],
    launches: 0,
    hasBeenReady: false,
    restarts: 0,
    crashes: [],
    turnIds: [],
    approvals: [],
  };
}

/** A spawn may only narrow the persona's `own` directory, and must not change what it executes or permits. */
function requestedDirectory(persona: Persona, own: string, cwd: string): string {
  const { name, command, permissionRules, preapproved } = persona;
  const path = directoryInside(own, cwd);
  if (path === undefined) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `cwd ${JSON.stringify(cwd)} is not a directory inside the working directory of the persona ${name}`,
      "use an existing directory there, or change the persona's cwd",
    );
  }
  const [program = "", ...words] = command ?? [];
  const mayBeRelative =
    (program.includes("/") && !isAbsolute(program)) || words.some((word) => !isAbsolute(word) && !word.startsWith("-"));
  const rules = permissionRules?.length ? "permissionRules" : preapproved && "preapproved commands";
  const field = mayBeRelative ? "command" : rules;
  if (field === undefined || path === directoryInside(own, ".")) return path;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `the ${field} of the persona ${name} could mean something else in another directory`,
    "use a persona that has this directory as its cwd",
  );
}

function withOverrides(persona: Persona, { role, model, variant, join = [], allow = [] }: SpawnArgs): Persona {
  const merge = (...lists: string[][]): string[] => [...new Set(lists.flat().map((text) => channelPattern(text)))];
  return {
    ...persona,
    role: role ?? persona.role,
    model: model ?? persona.model,
    variant: variant ?? persona.variant,
    subscribe: merge(persona.subscribe, join),
    allowSubscribe: merge(persona.allowSubscribe, join, allow),
    allowPublish: merge(persona.allowPublish, join, allow),
  };
}
