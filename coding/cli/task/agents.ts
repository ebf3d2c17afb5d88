/** Chooses the coder and the reviewer of `cotal do`, and stores their personas in a local manager's state directory. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { groupFindings } from "../../../shared/agents/programs/launch-check.ts";
import { SIGN_IN_CHECKS } from "../../../shared/agents/programs/sign-in.ts";
import { isOnPath } from "../../../shared/agents/programs/find.ts";
import { PROGRAMS, type Program, installCommand, EDIT_OPTION } from "../../../shared/agents/programs/programs.ts";
import { captureShell, shellFile } from "../../setup/shell.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import {
  MAX_PERSONA_BYTES,
  formatPersona,
  parsePersona,
  parsePersonaDraft,
  readPersonaFile,
} from "../../../shared/agents/files/persona-file.ts";
import { COMPLETE_PRESETS, type Persona, type PresetName } from "../../../shared/agents/files/persona.ts";
import { PERSONA_FOLDER } from "../../../shared/agents/files/team-file.ts";
import type { Agents } from "../../client/agents.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import { offerInstall } from "../../../cli/agents/install-program.ts";
import { printLaunchFindings } from "../../../cli/agents/launch-findings.ts";
import { storePersona } from "../../../cli/agents/team/personas.ts";
import type { Target } from "../../../cli/core/connection/target.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { type ModelChoice, describeChoice, isChosen, personaFields } from "./models.ts";
import { requireBubblewrap } from "../../../shared/agents/sandbox/bubblewrap.ts";
import { sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { otherVendor } from "./other-vendor.ts";

export type AgentOptions = {
  readonly coder?: string;
  readonly reviewer?: string;
  readonly fallback?: string | undefined;
  readonly permissions?: Persona["permissions"] | undefined;
  /** `true` confines the agents in place of approvals. `false` turns off the sandbox that they have by default. */
  readonly sandbox?: boolean | undefined;
  /** Like `sandbox`, but the agents keep asking for approvals. */
  readonly isConfined?: boolean | undefined;
};
type Job = "coder" | "reviewer";
/** `project` is undefined if the manager is not local. */
type Place = Pick<AgentOptions, "fallback" | "permissions" | "sandbox" | "isConfined"> & {
  readonly agents: Agents;
  readonly target: Target;
  readonly project: string | undefined;
  /** Whether one of the vendors' programs gets a sandbox if its persona does not mention one. It still asks for approvals. */
  readonly confinesByDefault?: boolean | undefined;
  /** If true, the reviewer's persona prepares the worktree, and so needs the settings of the user's shell. */
  readonly hasOnlyReviewer?: boolean;
  /** What the coder may run without a question, unless an option or its persona states its permissions. */
  readonly preapproved?: Persona["preapproved"];
};

const EDIT_WORKTREE = { decision: "allow", tool: "edit", path: "**" } as const;
const INSTRUCTIONS = {
  coder: "You implement changes in this project. Keep each change small, and summarise what you did.",
  reviewer: "You review changes in this project. Name the file and line of each problem. Do not fix it yourself.",
  planner: "You split goals into small tasks for coders in this project. You only read files.",
};

const presetNamed = (name: string | undefined): PresetName | undefined =>
  COMPLETE_PRESETS.find((preset) => preset === name);

const programOf = (name: string | undefined): Program | undefined => PROGRAMS[presetNamed(name) ?? "scripted"];

export const personaDirectory = ({ state, space }: Target, project: string): string =>
  resolve(project, (runningStack(state)?.manager?.personas ?? PERSONA_FOLDER).replaceAll("{space}", space));

/** Returns the name of a preset or persona for each job. Throws if the coder's program lacks its adapter. */
export function chooseAgents(
  given: AgentOptions,
  { project, agents }: Pick<Place, "project" | "agents">,
  out: Output,
): Promise<Record<Job, string>> {
  // This machine's programs say nothing about those of another manager.
  return project === undefined ? chooseRemoteAgents(given, agents) : chooseLocalAgents(given, out);
}

async function chooseLocalAgents(given: AgentOptions, out: Output): Promise<Record<Job, string>> {
  const having = (command: "program" | "vendorCommand"): PresetName[] =>
    COMPLETE_PRESETS.filter((name) => isOnPath(PROGRAMS[name]?.[command], process.env));
  const signIn = { env: process.env, cwd: process.cwd(), platform: process.platform };
  const signedIn = having("program").filter((name) => SIGN_IN_CHECKS[name]?.(signIn) !== "missing");
  const installed = signedIn.length > 0 ? signedIn : having("program");
  const coder = given.coder ?? installed.find((name) => name !== given.reviewer) ?? installed[0];
  if (coder !== undefined) {
    const other = coder === "scripted" ? undefined : installed.find((name) => name !== coder);
    const second = having("vendorCommand").find((name) => name !== coder && !having("program").includes(name));
    const adapter = programOf(second);
    if ((given.reviewer ?? other) === undefined && installed.some((name) => name === coder) && adapter !== undefined) {
      out.note(`To have ${second} review instead, run: ${installCommand(adapter).join(" ")}`);
    }
    return { coder, reviewer: given.reviewer ?? other ?? coder };
  }
  const [preset = "scripted"] = having("vendorCommand");
  const program = programOf(preset);
  if (program !== undefined && (await offerInstall(program, out)) !== "installed") {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `${preset} is installed, but Cotal needs its adapter ${program.program}`,
      `run ${installCommand(program).join(" ")}, or try Cotal with --coder scripted`,
    );
  }
  return { coder: preset, reviewer: given.reviewer ?? preset };
}

/** For a manager elsewhere that has no persona `reviewer`, a preset also reviews its own change, as it does locally. */
async function chooseRemoteAgents(given: AgentOptions, agents: Agents): Promise<Record<Job, string>> {
  const chosen = { coder: given.coder ?? "coder", reviewer: given.reviewer ?? "reviewer" };
  if (given.reviewer !== undefined || !isPreset(chosen.coder)) return chosen;
  const { personas } = await agents.personas(chosen.reviewer);
  return personas.length > 0 ? chosen : { ...chosen, reviewer: chosen.coder };
}

/** Returns the agent program of a persona, or null if it has a command of its own. */
export async function presetOf(agents: Agents, persona: string): Promise<string | null> {
  const [known] = (await agents.personas(persona)).personas;
  return presetNamed(known?.agent) ?? null;
}

export const isPreset = (name: string): boolean => presetNamed(name) !== undefined;

const personaDirectories = ({ target, project }: Pick<Place, "target" | "project">): string[] =>
  project === undefined
    ? []
    : [launcherPaths(target.state).installedPersonas(target.space), personaDirectory(target, project)];

const findPersonaFile = (directories: readonly string[], name: string): string | undefined =>
  directories.map((directory) => join(directory, `${name}.md`)).find((path) => existsSync(path));

function readFilePersona(directories: readonly string[], name: string): Persona | undefined {
  const file = findPersonaFile(directories, name);
  return file === undefined ? undefined : readPersonaFile(file).persona;
}

/** Returns the program of a preset, or of a persona file that leaves its permissions to Cotal. */
export function programWithDefaultPermissions(
  place: Pick<Place, "target" | "project">,
  name: string,
): string | undefined {
  if (isPreset(name)) return name;
  const file = ID_TOKEN.test(name) ? findPersonaFile(personaDirectories(place), name) : undefined;
  if (file === undefined) return undefined;
  const { draft } = parsePersonaDraft(readTextFile(file, MAX_PERSONA_BYTES), file);
  // In another directory, the text of a check would be another command.
  const hasOwnSettings = (draft.permissions ?? draft.preapproved ?? draft.cwd) !== undefined;
  return hasOwnSettings ? undefined : (draft.agent ?? "acp");
}

function forbidEdits(persona: Persona): void {
  Object.assign(persona, { permissions: "deny" });
  // The user has not asked for this restriction, so a program that cannot be made to ask may still plan.
  if ((persona.command ?? persona.url) !== undefined) persona.programAsks = true;
  if (persona.permissionRules !== undefined)
    persona.permissionRules = persona.permissionRules.filter(({ decision }) => decision === "deny");
}

export type InstalledAgent = {
  readonly persona: string;
  readonly label: string;
  readonly isScripted: boolean;
  readonly isSandboxed: boolean;
  /** Whether an option, `cotal.yaml` or the persona has asked for that sandbox. */
  readonly hasChosenSandbox: boolean;
};

/** Cotal runs the code that a model writes before anyone has read it, so it never does that unconfined unasked. */
function requireDefaultSandbox(): void {
  try {
    requireBubblewrap({ env: process.env });
  } catch (thrown) {
    const { code, message, next } = toCotalError(thrown);
    const optOut = "add --no-sandbox to run the agents' code with your rights";
    throw notExecuted(code, message, `${next}; or ${optOut}`);
  }
}

/** Returns the persona that the workflow spawns for a job, given the name of a preset or persona. */
export async function installAgent(
  place: Place,
  job: Job | "planner",
  name: string,
  choice: ModelChoice = {},
): Promise<InstalledAgent> {
  const { agents, target, project, permissions, sandbox = false } = place;
  const needsSandbox = sandbox || place.isConfined === true;
  const fallback = place.fallback === name ? undefined : place.fallback;
  const unknown = new UsageError(`--${job}: no preset or persona is named ${name}`, {
    next: `use ${COMPLETE_PRESETS.join(", ")}, or a persona from cotal persona list`,
  });
  if (!ID_TOKEN.test(name)) throw unknown;
  const preset = presetNamed(name);
  const directories = personaDirectories(place);
  const base =
    preset === undefined
      ? readFilePersona(directories, name)
      : parsePersona(`---\nagent: ${preset}\n---\n${INSTRUCTIONS[job]}`, job).persona;
  if (base === undefined) {
    const [known] = (await agents.personas(name)).personas;
    if (known === undefined) throw unknown;
    if (fallback !== undefined) {
      throw new UsageError(`--fallback cannot change the persona ${name}, which is not a file on this machine`, {
        next: "set fallback in that persona, or use a preset",
      });
    }
    if (isChosen(choice)) {
      throw new UsageError(
        `the model and effort of ${name} cannot be changed, because it is not a file on this machine`,
        {
          next: "set model and variant in that persona, or use a preset",
        },
      );
    }
    if (permissions === undefined && !needsSandbox)
      return {
        persona: name,
        label: name,
        isScripted: known.agent === "scripted",
        isSandboxed: false,
        hasChosenSandbox: false,
      };
    const flag = needsSandbox ? "--sandbox" : "--permissions";
    throw new UsageError(`${flag} cannot change the persona ${name}, which is not a file on this machine`, {
      next: `omit ${flag}, or use a preset`,
    });
  }
  const isScripted = base.agent === "scripted";
  // The sandbox takes the place of approvals, but a manager accepts `allow` only from a file.
  const usual = sandbox && base.permissions === "ask" && project !== undefined ? "allow" : base.permissions;
  const persona: Persona = {
    ...base,
    ...personaFields(job, base, choice),
    name: job,
    permissions: permissions ?? usual,
  };
  if (job === "coder") persona.questionTool ??= true;
  // A persona keeps its list of hosts.
  if (needsSandbox && sandboxOf(base) === undefined) persona.sandbox = true;
  const hasChosenSandbox = sandboxOf(persona) !== undefined;
  const isVendorsProgram = base.agent === undefined ? base.command === undefined : PROGRAMS[base.agent] !== undefined;
  if (place.confinesByDefault === true && persona.sandbox === undefined && isVendorsProgram) {
    requireDefaultSandbox();
    persona.sandbox = true;
  }
  // A manager accepts these settings only from a file.
  if (job === "coder" && project !== undefined) {
    if (persona.permissions === "ask") persona.permissionRules = [...(base.permissionRules ?? []), EDIT_WORKTREE];
    if (isScripted) persona.launchOptions = { [EDIT_OPTION]: "true" };
    const asksByDefault =
      persona.permissions === "ask" &&
      permissions === undefined &&
      programWithDefaultPermissions(place, name) !== undefined;
    // The scripted agent runs nothing. Its requests are there to demonstrate approvals.
    if (asksByDefault && !isScripted && place.preapproved !== undefined) persona.preapproved = place.preapproved;
  }
  if (job === "planner") forbidEdits(persona);
  // The coder must not be able to rewrite its reviewer's rules.
  if (job === "reviewer") persona.instructionsFrom ??= "base";
  const next = fallback ?? base.fallback;
  if (next !== undefined) persona.fallback = await installFallback(place, directories, persona, [name, next]);
  const offered = next === undefined && preset !== undefined && project !== undefined ? otherVendor(preset) : undefined;
  if (offered !== undefined) persona.offerFallback = offered;
  const text = formatPersona(persona);
  const preparesWorktree = job === "coder" || place.hasOnlyReviewer === true;
  const shell = preparesWorktree && project !== undefined ? JSON.stringify(captureShell(process.env)) : "";
  // The name depends on the text, so that runs with different options never share a file.
  const stored = `do-${job}-${digestHex(digestOf(text + shell)).slice(0, 8)}`;
  if (shell !== "") writePrivate(shellFile(launcherPaths(target.state).managed(target.space), stored), shell);
  await storePersona(agents, target, stored, text);
  const program = preset === undefined && base.agent !== undefined ? `${name}, ${base.agent}` : name;
  const label = isScripted
    ? `${program} (an example agent without a model)`
    : [program, ...describeChoice(choice)].join(", ");
  return {
    persona: stored,
    label: next === undefined ? label : `${label}, then ${next} if its quota ends`,
    isScripted,
    isSandboxed: sandboxOf(persona) !== undefined,
    hasChosenSandbox,
  };
}

/**
 * Stores a copy of the last persona in `chain`, and of its own fallbacks, so that the options of this run apply to them
 * too. Returns the name to fall back to. Without a file to copy, the manager resolves the name.
 */
async function installFallback(
  place: Place,
  directories: readonly string[],
  own: Persona,
  chain: readonly string[],
): Promise<string> {
  const name = chain.at(-1) ?? "";
  if (place.project === undefined || !ID_TOKEN.test(name) || chain.indexOf(name) < chain.length - 1) return name;
  const file = readFilePersona(directories, name);
  if (file === undefined && presetNamed(name) === undefined) return name;
  const copy = file ?? parsePersona(`---\nagent: ${name}\n---`, name).persona;
  const isOverridden = place.permissions !== undefined || (place.sandbox === true && copy.permissions === "ask");
  const persona = {
    ...copy,
    ...(file === undefined || isOverridden ? { permissions: own.permissions } : {}),
    ...(file === undefined && own.preapproved !== undefined && { preapproved: own.preapproved }),
  };
  if (persona.agent === "scripted" && own.name === "coder") persona.launchOptions = { [EDIT_OPTION]: "true" };
  if (own.name === "planner") forbidEdits(persona);
  if (copy.fallback !== undefined) {
    persona.fallback = await installFallback(place, directories, own, [...chain, copy.fallback]);
  }
  const text = formatPersona(persona);
  const stored = `do-fallback-${digestHex(digestOf(text)).slice(0, 8)}`;
  await storePersona(place.agents, place.target, stored, text);
  return stored;
}

/** Throws if no manager can start one of the personas or `--fallback`, and prints warnings such as a missing sign-in. */
export async function checkAgents(
  { agents, fallback }: Pick<Place, "agents" | "fallback">,
  personas: Readonly<Record<string, string>>,
  out: Output,
): Promise<void> {
  const checked = Object.entries(personas).map(async ([job, name]) => {
    const checks = (await agents.personas(name)).personas.flatMap((persona) => persona.checks ?? []);
    const findings = checks.flatMap((check) => check.findings);
    const error = findings.find(({ level }) => level === "error");
    if (error !== undefined && checks.every(({ agent }) => agent === undefined)) {
      throw notExecuted(ErrorCode.FailedPrecondition, `cannot start the ${job}: ${error.message}`, error.next);
    }
    const unusable = findings.find(({ about }) => about === "fallback");
    if (fallback !== undefined && unusable !== undefined) {
      throw new UsageError(`--fallback: the ${job}: ${unusable.message}`, {
        next: "choose another, or omit --fallback",
      });
    }
    return [job, findings.filter(({ level }) => level === "warning")] as const;
  });
  printLaunchFindings(out, groupFindings(await Promise.all(checked)));
}
