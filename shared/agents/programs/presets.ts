/** How each kind of agent is started. Presets never edit the user's own settings for an agent. */
import type { PresetName } from "../files/persona.ts";
import { claude } from "./presets/claude.ts";
import { codex } from "./presets/codex.ts";
import { gemini, qwen } from "./presets/gemini.ts";
import { opencode } from "./presets/opencode.ts";
import { type AgentSetup, type Preset, mustAsk } from "./presets/preset.ts";
import { sandboxOf } from "../sandbox/settings.ts";

export const PRESETS: Readonly<Record<PresetName, Preset>> = {
  gemini,
  opencode,
  qwen,
  claude,
  codex,
  // The built-in agent that gives fixed replies and uses no model.
  scripted: { driver: "acp", passes: ["model", "instructions", "tools"], asks: {} },
  a2a: { driver: "a2a" },
  acp: { driver: "acp" },
  terminal: {
    driver: "terminal",
    passes: ["instructions"],
    configure: ({ instructions, write }) => ({
      env: { COTAL_INSTRUCTIONS_FILE: write("instructions.md", instructions) },
    }),
  },
  program: {
    driver: "program",
    configure: ({ persona, write }) => ({
      env: { COTAL_INSTRUCTIONS_FILE: write("instructions.md", persona.instructions) },
    }),
  },
};

const STARTS_WORK = ["spawn", "run", "admin"];

export const cannotAskWarning = ({ permissions }: AgentSetup["persona"]): string =>
  `permissions: ${permissions} is not enforced, because Cotal cannot make this program ask (set permissions: allow to accept that)`;

/** Names each restriction in the persona that the preset cannot enforce. */
export function presetWarnings({ driver, asks, passes, warnings }: Preset, setup: AgentSetup): string[] {
  const { persona } = setup;
  // Nobody expects a server or an SDK program to ask for permission, so only a persona that sets a restriction gets the warning.
  const usesDefault =
    (driver === "a2a" || driver === "program") && persona.permissions === "ask" && !persona.permissionRules;
  const lists = (["tools", "disallowedTools"] as const).filter((field) => persona[field] !== undefined);
  return [
    ...(mustAsk(persona) && asks === undefined && !usesDefault ? [cannotAskWarning(persona)] : []),
    ...(passes?.includes("tools") === true
      ? []
      : lists.map((field) => `the persona's ${field} is not enforced, because only agent: claude supports it`)),
    ...((driver === "program" || driver === "a2a") && persona.mcpServers !== undefined
      ? [`the persona's mcpServers has no effect on agent: ${driver}`]
      : []),
    ...(sandboxOf(persona) !== undefined && persona.capabilities?.some((name) => STARTS_WORK.includes(name)) === true
      ? ["its capabilities let it start agents or commands outside its sandbox"]
      : []),
    ...(warnings?.(setup) ?? []),
  ];
}
