/** What Cotal knows about one kind of agent, and the helpers that presets share. */
import { existsSync, readdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import stripJsonComments from "strip-json-comments";
import type { Persona } from "../../files/persona.ts";
import type { Starter } from "../../sandbox/bubblewrap.ts";
import { restrictingRules, rulesRestricting } from "../../files/permission-rules.ts";
import { readAgentsTextFile } from "../../../core/text-file.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../core/contract/errors.ts";
import { isObject, parseJson } from "../../../core/contract/json.ts";

export type Environment = Readonly<Record<string, string>>;

/** The repository's instructions that Cotal gives to an agent. */
export type ProjectInstructions = {
  /** Empty if the program already reads everything. */
  readonly text: string;
  /** The absolute paths of the files that are in `text`. */
  readonly files: readonly string[];
  readonly warnings: readonly string[];
};

export type AgentSetup = {
  readonly persona: Persona;
  /** The agent's working directory. */
  readonly cwd: string;
  readonly env: Environment;
  readonly project?: ProjectInstructions | undefined;
};

/** The repository's instruction files that a program reads by itself. */
export type OwnInstructions = {
  /** Returns their paths from one of the project's directories. They need not exist. */
  readonly namesIn: (directory: string) => readonly string[];
  /** It also reads the files that they name with `@`, if those are inside this directory. */
  readonly importsWithin?: string;
};

export const NO_OWN_INSTRUCTIONS: OwnInstructions = { namesIn: () => [] };

/** For a program that reads only the first of these files in a directory. */
export const firstInstructionFile = (...names: string[]): OwnInstructions => ({
  namesIn: (directory) => names.filter((name) => existsSync(join(directory, name))).slice(0, 1),
});

/** Whether the program must not read the instruction files in its directory, because another agent may write them. */
export const usesBaseInstructions = ({ instructionsFrom }: Persona): boolean => instructionsFrom === "base";

export type PresetContext = AgentSetup & {
  /** Cotal's own instructions for the agent, followed by the persona's. */
  readonly instructions: string;
  /** Writes a file that the agent can read, and returns its path. */
  readonly write: (name: string, text: string, isExecutable?: boolean) => string;
  /** The executable that will be started. */
  readonly file: string;
  /** See `Launch.build`. */
  readonly build: string | undefined;
};

export type ProgramPlace = Pick<PresetContext, "env" | "file"> & Starter;
export type LimitsProblem = { readonly why: string; readonly next: string };

export type Unenforced = { readonly problem: string; readonly next: string };

export type Preset = {
  /** How the runner prompts the agent: over ACP, through a terminal, or not at all (`program`). */
  readonly driver: "acp" | "terminal" | "program" | "a2a" | "model";
  /** What to do if the agent does not connect to Cotal's MCP tools. */
  readonly toolsHint?: string;
  /**
   * The persona settings that the program receives from `configure` or `sessionMeta`. If they are not listed, the model
   * is set through ACP, the instructions go in the first prompt, and the tool lists are refused.
   */
  readonly passes?: readonly ("model" | "instructions" | "tools")[];
  readonly configure?: (context: PresetContext) => { readonly args?: readonly string[]; readonly env?: Environment };
  /** Cotal gives the agent the rest of the repository's instructions. Without this, it gives none. */
  readonly ownInstructions?: (setup: AgentSetup) => OwnInstructions;
  /** Vendor-specific options for opening an ACP session. */
  readonly sessionMeta?: (setup: AgentSetup) => Record<string, unknown>;
  readonly clientMeta?: Record<string, unknown>;
  /** Set if the program can be made to ask before it changes anything. */
  readonly asks?: {
    /** The ACP session mode in which it does so, if it needs one. */
    readonly mode?: string;
    /** For `permissions: allow`: replaces a mode in which a model decides instead of the persona. */
    readonly whenAllowed?: Readonly<Record<string, string>>;
    /** For `permissions: allow` in Cotal's sandbox: the mode that turns off the program's own sandbox. */
    readonly whenSandboxed?: string;
    /** Replaces `mode` if the agent has read limits. */
    readonly whenLimited?: string;
    /** Set if read limits make it ask about reading the project too, which the runner then allows. */
    readonly aboutReading?: true;
  };
  /** Returns why the program cannot keep to read limits on this machine, if it cannot. */
  readonly limitsProblem?: (program: ProgramPlace) => LimitsProblem | undefined;
  /** Finds a restriction that the program would not obey with these settings. The agent then does not start. */
  readonly unenforced?: (setup: AgentSetup) => Unenforced | undefined;
  /** Other parts of the persona that the program will not obey. */
  readonly warnings?: (setup: AgentSetup) => string[];
  /** Whether the program reports a refusal or a token limit as a turn that ended normally, without a final text. */
  readonly hidesEarlyStops?: boolean;
  /** Set if the program passes its prompts to a language model, without parsing them. */
  readonly isModel?: true;
  /** Characters besides `@` that make the program expand a word of its prompt. */
  readonly expands?: string;
};

const MAX_SETTINGS_BYTES = 1024 * 1024;

/** Whether the persona forbids more than the default does. */
export const isRestricted = (persona: Persona): boolean =>
  persona.permissions === "deny" || restrictingRules(persona).length > 0;

/** Whether the agent must ask before it changes anything. Under `allow`, its rules could otherwise not apply. */
export const mustAsk = (persona: Persona): boolean => persona.permissions === "ask" || isRestricted(persona);

/** Whether a vendor's program must keep from reading the hidden paths unasked. */
export const needsReadLimits = (persona: Persona): boolean => mustAsk(persona) && persona.sandbox !== false;

/** Chooses among a program's names for its tools those that must ask. */
export const askedTools = (
  persona: Persona,
  names: Readonly<Record<"always" | "read" | "search" | "fetch", readonly string[]>>,
): string[] => [
  ...names.always,
  ...(["read", "search", "fetch"] as const).flatMap((kind) =>
    rulesRestricting(persona, kind).length > 0 ? names[kind] : [],
  ),
];

/** An empty directory does not count, because Codex's sandbox leaves some named `.git` and `.codex`, also in /tmp. */
export function isPresent(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  return stats !== undefined && (!stats.isDirectory() || readdirSync(path).length > 0);
}

/** The directories from `cwd` up to its repository's root, in which agent programs look for settings. */
export function projectDirectories(cwd: string): string[] {
  const directories = [cwd];
  for (let directory = cwd; !isPresent(join(directory, ".git")); directories.push(directory)) {
    if (directory === dirname(directory)) return [cwd];
    directory = dirname(directory);
  }
  return directories;
}

/** Reads a vendor's JSON settings, which may have comments. A missing file is empty, and an invalid one undefined. */
export function readVendorSettings(path: string): Record<string, unknown> | undefined {
  if (!existsSync(path)) return {};
  const text = stripJsonComments(readAgentsTextFile(path, MAX_SETTINGS_BYTES), { trailingCommas: true });
  const value = text.trim() === "" ? {} : parseJson(text);
  return isObject(value) ? value : undefined;
}

/** For settings in a repository that would let the agent act without asking, and that Cotal cannot turn off. */
export const cannotEnforce = ({ name, permissions }: Persona, why: string): CotalError =>
  notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot start ${name} with ${permissions === "allow" ? "its permissionRules" : `permissions: ${permissions}`}, because ${why}`,
    "change that file, or set permissions: allow in the persona, without rules that deny or ask",
  );

export const cannotLimitReading = ({ name }: Persona, { why, next }: LimitsProblem): CotalError =>
  notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot start ${name}: it could read your keys without asking, because ${why}`,
    `${next}, or accept that with sandbox: false in the persona`,
  );

/** `reasons` name state that the program's conversations would share, and that Cotal cannot turn off. */
export function assertNothingShared({ name }: Persona, reasons: readonly string[]): void {
  if (reasons.length === 0) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the conversations of ${name} could reveal each other's text, because ${reasons.join(", and ")}`,
    "change that, or set conversations: shared in the persona",
  );
}

/** Reads a nested field of a vendor's JSON. */
export function at(value: unknown, ...path: string[]): unknown {
  return path.reduce<unknown>((inner, key) => (inner instanceof Object ? Reflect.get(inner, key) : undefined), value);
}
