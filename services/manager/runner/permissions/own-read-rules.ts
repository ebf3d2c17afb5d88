/** Reads the rules for reading files that a person has written in an agent program's own settings. */
import { join } from "node:path";
import { isObject } from "../../../../shared/core/contract/json.ts";
import type { PresetName } from "../../../../shared/agents/files/persona.ts";
import { configPath } from "../../../../shared/agents/programs/environment.ts";
import { restrictedCommands } from "../../../../shared/agents/programs/own-rules.ts";
import { claudeSettingsFiles } from "../../../../shared/agents/programs/presets/claude.ts";
import { type AgentSetup, at, readVendorSettings } from "../../../../shared/agents/programs/presets/preset.ts";

type Place = Pick<AgentSetup, "cwd" | "env">;

const EVERY_PATH = "*";
const READING_RULE = /^(?:\*|read|grep|glob|list|search|find)/i;
const OPENCODE_ASKS_ABOUT = ["*.env", "*.env.*"];

/**
 * Returns patterns for the paths that the program's settings say to ask about or to deny. Where a rule cannot be read exactly,
 * its pattern covers more.
 */
export function restrictedReads(preset: PresetName, place: Place): string[] {
  try {
    if (preset === "claude") return asksAboutReading(claudeSettingsFiles(place));
    if (preset === "qwen") return qwenRestrictions(place);
    // Any policy of Gemini CLI that restricts counts for everything.
    return preset === "opencode" ? openCodeRestrictions(place) : restrictedCommands(preset, place);
  } catch {
    // A file that cannot be read may have any rule.
    return [EVERY_PATH];
  }
}

const qwenRestrictions = ({ cwd, env }: Place): string[] =>
  asksAboutReading([cwd, env["HOME"] ?? "/"].map((root) => join(root, ".qwen", "settings.json")));

/** Claude Code and Qwen Code enforce their own rules that deny. */
function asksAboutReading(files: readonly string[]): string[] {
  const rules = files.flatMap((file) => at(readVendorSettings(file), "permissions", "ask") ?? []);
  return rules.some((rule) => typeof rule === "string" && READING_RULE.test(rule)) ? [EVERY_PATH] : [];
}

function openCodeRestrictions({ env }: Place): string[] {
  const directory = configPath(env, "XDG_CONFIG_HOME", ".config", "opencode");
  const settings = ["opencode.json", "opencode.jsonc"].flatMap((name) => {
    const all = at(readVendorSettings(join(directory, name)), "permission");
    return isObject(all) ? ["read", "grep", "glob", "list"].map((tool) => all[tool] ?? all["*"]) : [all];
  });
  const restricted = settings.flatMap((setting) => {
    const decisions = isObject(setting) ? setting : { [EVERY_PATH]: setting ?? "allow" };
    return Object.keys(decisions).filter((pattern) => decisions[pattern] !== "allow");
  });
  return [...OPENCODE_ASKS_ABOUT, ...restricted];
}
