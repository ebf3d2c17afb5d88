/** How each kind of agent is started. Presets never edit the user's own settings for an agent. */
import type { PresetName } from "../files/persona.ts";
import { claude } from "./presets/claude.ts";
import { codex } from "./presets/codex.ts";
import { gemini, qwen } from "./presets/gemini.ts";
import { opencode } from "./presets/opencode.ts";
import type { AgentSetup, Preset } from "./presets/preset.ts";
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
  // Cotal makes each of its tool calls itself.
  model: { driver: "model", asks: {} },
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

/** A restriction that the preset cannot enforce is refused instead, in `restrictions.ts`. */
export function presetWarnings({ driver, warnings }: Preset, setup: AgentSetup): string[] {
  const { persona } = setup;
  return [
    ...((driver === "program" || driver === "a2a") && persona.mcpServers !== undefined
      ? [`the persona's mcpServers has no effect on agent: ${driver}`]
      : []),
    ...(sandboxOf(persona) !== undefined && persona.capabilities?.some((name) => STARTS_WORK.includes(name)) === true
      ? ["its capabilities let it start agents or commands outside its sandbox"]
      : []),
    ...(warnings?.(setup) ?? []),
  ];
}
