/**
 * Finds the steps of docs/releases/0.10.0.md that apply to a project's files and that no error reports, because the files are
 * still valid. Such a file does not show which release it was written for, so the steps are listed only around an upgrade.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { parseEnv } from "node:util";
import { readPersonaFile } from "../../../../shared/agents/files/persona-file.ts";
import { type Persona, defaultAgentName, hasThreads } from "../../../../shared/agents/files/persona.ts";
import { PERSONA_FOLDER, type Team, readTeamFile, readTeamYaml } from "../../../../shared/agents/files/team-file.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import { isObject } from "../../../../shared/core/contract/json.ts";
import { readIfThere, tryListFolder, unlessFailing } from "../../../../shared/core/files.ts";
import { DATA_FORMAT } from "../../../../shared/daemon/migrations/versions.ts";
import { launcherPaths, readSavedSettings } from "../../../../shared/local/state-folder.ts";
import { settingSteps } from "../../../deployment/migrations/setting-steps.ts";
import { yamlFilesIn, yamlSettings } from "../../../deployment/migrations/yaml-settings.ts";
import { type UpgradeStep, application } from "../../../extension.ts";

type Rule<T> = UpgradeStep & { readonly applies: (subject: T) => boolean };

const PERSONA_RULES: readonly Rule<Persona>[] = [
  {
    applies: (persona) =>
      persona.conversations === undefined &&
      persona.agent !== "a2a" &&
      persona.agent !== "model" &&
      hasThreads(persona),
    message: "each sender and thread now has its own conversation, and the earlier one is not continued",
    next: "to remember across senders, call a daemon with cotal_invoke or never overlap turns, set conversations: shared",
  },
  {
    applies: ({ agent, conversations }) => agent === "terminal" && conversations === undefined,
    message: "it now refuses every sender and thread but the first",
    next: "to serve several, set conversations: shared",
  },
  {
    applies: ({ mcpServers, permissions, permissionRules = [] }) =>
      mcpServers !== undefined &&
      permissions !== "allow" &&
      permissionRules.every(({ server }) => server === undefined),
    message: "no call of its MCP servers' tools runs without an approval",
    next: 'allow its routine tools in permissionRules, as in {decision: allow, server: accounts, tool: "list_*"}',
  },
  {
    applies: ({ agent, mcpServers = {} }) =>
      agent !== "model" && Object.values(mcpServers).some((server) => "url" in server),
    message: "it now gets the tools of its MCP server with a url, which used to be ignored",
    next: "remove that server unless the agent should have them",
  },
  {
    applies: ({ sandbox }) => sandbox === false,
    message: "sandbox: false now lets it read your keys without asking",
    next: "delete that line unless it must",
  },
  {
    applies: ({ agent = "", permissions, sandbox }) =>
      ["codex", "gemini", "opencode"].includes(agent) && permissions !== "allow" && sandbox !== false,
    message:
      "its program now asks before anything that could read outside its directory, and OpenCode has no subagents",
    next: "approve such commands, add a rule for them, or set sandbox: false",
  },
  {
    applies: ({ permissions, permissionRules = [] }) =>
      permissions === "allow" && permissionRules.some(({ decision }) => decision !== "allow"),
    message: "its program now ignores the repository's settings, so that its rules always hold",
    next: "move what it needs of those settings to the persona",
  },
  {
    applies: ({ agent, confirmations }) => agent === "a2a" && confirmations === undefined,
    message:
      "its owner now decides on the tool calls of a Mastra agent, and a sender cannot answer LangGraph's request for approval",
    next: "if senders should decide, add confirmations: sender",
  },
  {
    applies: ({ approvers }) => approvers !== undefined,
    message: "approvers used to be metadata, and now names who approves its calls",
    next: "check the names, or rename the field",
  },
  {
    applies: ({ agent, maxTurnsPerHour }) =>
      maxTurnsPerHour === undefined && !["scripted", "program", "model"].includes(agent ?? ""),
    message: "the default of 300 turns an hour no longer counts the first 20 turns for a request or a run",
    next: "if that limit caps your costs, set maxTurnsPerHour: 300",
  },
];

type Workflow = { readonly source: string; readonly budget: string | undefined };

/** These look only for words in the main file, so their messages state a condition. */
const WORKFLOW_RULES: readonly Rule<Workflow>[] = [
  {
    applies: ({ source }) => /\b(?:for|while)\s*\([^]*\bwait\s*\(/.test(source) && !/\bsince\b/.test(source),
    message: "if it waits for posts in a loop, it now handles every post",
    next: 'to skip those that arrive while it works, give wait the option since: "previous-step"',
  },
  {
    applies: ({ source }) => /\bcheckpoint\s*\(/.test(source) && /\bschema\b/.test(source),
    message:
      "if a checkpoint's schema does not map fields to types, it now throws L4022 unless it is a JSON Schema of an object",
    next: "check its schemas, which answers must now match",
  },
  {
    applies: ({ source }) => /\bonce\s*\(/.test(source),
    message: "an ask inside once no longer prompts again after a crash or a model's failure",
    next: "catch L4000, and check what was done",
  },
  {
    applies: ({ source, budget }) => budget !== undefined && /\b(?:request|spawn)\s*\(/.test(source),
    message: "a budget in money or tokens now also counts the requests that it and its agents send",
    next: "allow for their usage, or give its request steps the option countUsage: false",
  },
];

/** Whether the state directory has an earlier release's data, or still has the copy from before its upgrade. */
export function isAroundUpgrade(state: string): boolean {
  const format = unlessFailing(() => readSavedSettings(state))?.format ?? DATA_FORMAT;
  return format < DATA_FORMAT || tryListFolder(launcherPaths(state).backups).length > 0;
}

/** `file` is the team file, which need not exist. Pass `loaded` if it has been read. */
export async function upgradeSteps(file: string, loaded?: Team): Promise<UpgradeStep[]> {
  const folder = dirname(file);
  const unreadable: UpgradeStep[] = [];
  const orReport = <T>(read: () => T): T | undefined => {
    try {
      return read();
    } catch (thrown) {
      const { message, next = "correct the file" } = toCotalError(thrown);
      unreadable.push({ message, next });
      return undefined;
    }
  };
  const team = loaded ?? (existsSync(file) ? orReport(() => readTeamFile(file)) : undefined);
  const ofTeam = new Set(team?.personas.map(({ name }) => `${name}.md`));
  const others = tryListFolder(join(folder, PERSONA_FOLDER))
    .filter((name) => /^(?!readme\.|\.).+\.md$/i.test(name) && !ofTeam.has(name))
    .flatMap((name) => orReport(() => readPersonaFile(join(folder, PERSONA_FOLDER, name)).persona) ?? []);
  const personas = [...(team?.personas ?? []), ...others];
  const dotEnv = orReport(() => parseEnv(readIfThere(join(folder, ".env")) ?? "")) ?? {};
  const inYaml = yamlFilesIn(folder).map(
    (name) => [name, orReport(() => yamlSettings(join(folder, name))) ?? {}] as const,
  );
  const settingsByFile = [[".env", dotEnv] as const, ...inYaml];
  const allSettings = Object.fromEntries(settingsByFile.flatMap(([, settings]) => Object.entries(settings)));
  const ofApplication = await application?.upgradeSteps();
  const steps = [
    ...applyRules(PERSONA_RULES, new Map(personas.map((persona) => [defaultAgentName(persona.name), persona]))),
    ...(team === undefined ? [] : [...callerSteps(file, team), ...applyRules(WORKFLOW_RULES, workflowsOf(team))]),
    ...settingsByFile.flatMap(([name, settings]) => settingSteps(settings, name, allSettings)),
    ...(orReport(() => ofApplication?.(file)) ?? []),
  ];
  // The team file and the folder can have the same broken persona.
  return [...new Map(unreadable.map((step) => [step.message, step])).values(), ...steps];
}

/** Returns one step for each rule, whose message starts with the names that it applies to. */
function applyRules<T>(rules: readonly Rule<T>[], subjects: ReadonlyMap<string, T>): UpgradeStep[] {
  return rules.flatMap(({ applies, message, next }) => {
    const names = [...subjects].filter(([, subject]) => applies(subject)).map(([name]) => name);
    return names.length === 0 ? [] : { message: `${names.join(", ")}: ${message}`, next };
  });
}

function workflowsOf({ application: { publications, schedules } }: Team): Map<string, Workflow> {
  const workflows = new Map<string, Workflow>();
  for (const { workflow: file, budget } of [...publications, ...schedules]) {
    if (file === undefined) continue;
    workflows.set(file, { source: readIfThere(file) ?? "", budget: budget ?? workflows.get(file)?.budget });
  }
  return workflows;
}

function callerSteps(file: string, { application: { actors } }: Team): UpgradeStep[] {
  const callers = actors.filter(({ kind }) => kind === "caller");
  const entries = callers.length === 0 ? undefined : readTeamYaml(file).fields["actors"];
  const statesKind = (name: string): boolean => isObject(entries) && isObject(entries[name]) && "kind" in entries[name];
  const names = callers.map(({ name }) => name).filter((name) => !statesKind(name));
  if (names.length === 0) return [];
  const message = `${names.join(", ")}: a listed caller without kind is now a caller, so cotal team up replaces a token from before the upgrade`;
  const next =
    "hand over what cotal team secret ACTOR prints, or keep the token with kind: program and the publication's fullSecrets: true";
  return [{ message, next }];
}
