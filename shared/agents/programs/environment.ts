/**
 * Chooses which of the manager's environment variables an agent gets. A variable that may hold a secret is passed only
 * to the program that signs in with it, or if the persona lists it.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { TOOLCHAIN_VARIABLES } from "./toolchain-variables.ts";
import { gitConfigVariables } from "./git-variables.ts";
import { unlessFailing } from "../../core/files.ts";
import type { Persona, PresetName } from "../files/persona.ts";
import { isObject, parseJson } from "../../core/contract/json.ts";
import type { Environment } from "./presets/preset.ts";
import { PROGRAMS } from "./programs.ts";

/** Matches exactly the names in the space-separated patterns. */
const names = (...lists: string[]): RegExp => new RegExp(`^(?:${lists.join(" ").replaceAll(" ", "|")})$`);

/** What any program needs to find its files, format text and reach the network. */
const BASIC_VARIABLES = [
  names(String.raw`PATH HOME USER LOGNAME SHELL TMPDIR TZ LANG LC_\w+ XDG_\w+_HOME`),
  /^(?:https?|all|no)_proxy$/i,
  names("SSL_CERT_FILE SSL_CERT_DIR NODE_EXTRA_CA_CERTS"),
];

/** Every agent gets these, because the tools that it runs read them too. */
const OPT_OUTS = names(
  "DO_NOT_TRACK NO_UPDATE_NOTIFIER CHECKPOINT_DISABLE OTEL_SDK_DISABLED SCARF_ANALYTICS GOTELEMETRY",
  "DISABLE_(?:AUTOUPDATER|UPDATES|ERROR_REPORTING|GROWTHBOOK|BUG_COMMAND|FEEDBACK_COMMAND|NON_ESSENTIAL_MODEL_CALLS)",
  "CLAUDE_CODE_DISABLE_(?:NONESSENTIAL_TRAFFIC|FEEDBACK_SURVEY|OFFICIAL_MARKETPLACE_AUTOINSTALL)",
  String.raw`\w+_TELEMETRY_(?:DISABLED?|OPT_?OUT) (?:\w+_)?(?:DISABLE|NO)_(?:TELEMETRY|ANALYTICS|AUTO_?UPDATE)`,
);

/** The cloud providers through which Claude Code can reach its model, and the variables that each one reads. */
const CLAUDE_CLOUDS = [
  { selectedBy: ["BEDROCK", "MANTLE", "ANTHROPIC_AWS"], variables: /^AWS_/ },
  {
    selectedBy: ["VERTEX", "ANTHROPIC_GOOGLE_CLOUD"],
    variables: names(
      String.raw`CLOUD_ML_REGION VERTEX_REGION_\w+ CLOUDSDK_\w+ GCLOUD_PROJECT`,
      String.raw`GOOGLE_(?:APPLICATION_CREDENTIALS|CLOUD_\w+)`,
    ),
  },
  { selectedBy: ["FOUNDRY"], variables: names(String.raw`AZURE_\w+ IDENTITY_(?:ENDPOINT|HEADER)`) },
];

/** Whether every agent and command gets this variable, which therefore selects no provider and holds no key. */
export const isGeneralVariable = (name: string): boolean =>
  [...BASIC_VARIABLES, OPT_OUTS, TOOLCHAIN_VARIABLES].some((pattern) => pattern.test(name));

export function basicEnvironment(env: NodeJS.ProcessEnv, also?: (name: string) => boolean): Environment {
  const isPassed = (name: string): boolean =>
    BASIC_VARIABLES.some((pattern) => pattern.test(name)) || also?.(name) === true;
  return Object.fromEntries(
    Object.entries(env).flatMap(([name, value = ""]) => (value !== "" && isPassed(name) ? [[name, value]] : [])),
  );
}

/** `hasOwnHome` means that the agent runs as another user, so the settings in the manager's home do not apply to it. */
export function agentEnvironment(
  persona: Persona,
  preset: PresetName,
  managerEnv: NodeJS.ProcessEnv,
  hasOwnHome: boolean,
): Environment {
  const clouds = preset === "claude" ? claudeClouds(hasOwnHome ? managerEnv : withClaudeSettings(managerEnv)) : [];
  const patterns = [OPT_OUTS, TOOLCHAIN_VARIABLES, PROGRAMS[preset]?.variables, ...clouds];
  const passed = basicEnvironment(
    managerEnv,
    (name) => persona.env?.includes(name) === true || patterns.some((pattern) => pattern?.test(name)),
  );
  return { ...gitConfigVariables(managerEnv), ...passed };
}

/** Returns the variables of each cloud provider that is selected. */
export function claudeClouds(env: NodeJS.ProcessEnv): RegExp[] {
  const isOn = (name: string): boolean => /^(?:1|true|yes|on)$/i.test(env[`CLAUDE_CODE_USE_${name}`]?.trim() ?? "");
  return CLAUDE_CLOUDS.filter(({ selectedBy }) => selectedBy.some(isOn)).map(({ variables }) => variables);
}

/**
 * Adds the `env` of Claude's user settings, which Claude Code prefers to its environment. A project's settings are not
 * read, so that a repository cannot obtain the manager's cloud credentials.
 */
export function withClaudeSettings(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const own = readSettings(configPath(env, "CLAUDE_CONFIG_DIR", ".claude", "settings.json"))["env"];
  const entries = Object.entries(isObject(own) ? own : {}).map(([name, value]) => [name, String(value)] as const);
  return { ...env, ...Object.fromEntries(entries) };
}

/** Locates a file in a program's directory, which is named by `variable` or else is `inHome`. */
export function configPath(env: NodeJS.ProcessEnv, variable: string, inHome: string, file: string): string {
  return join(env[variable] || join(env["HOME"] || "/nonexistent", inHome), file);
}

/** Reads another program's JSON file. One that is missing or invalid is empty, as it is for that program. */
export function readSettings(path: string): Record<string, unknown> {
  const value = unlessFailing(() => parseJson(new TextDecoder().decode(readFileSync(path))));
  return isObject(value) ? value : {};
}
