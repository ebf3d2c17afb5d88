/** How each kind of agent is started. Presets never edit the user's own settings for an agent. */
import { randomUUID } from "node:crypto";
import type { Persona, PresetName } from "../../../shared/agents/persona.ts";
import { parseOwn } from "./files.ts";

export type Environment = Readonly<Record<string, string>>;

export type PresetContext = {
  readonly persona: Persona;
  /** Cotal's own instructions for the agent, followed by the persona's. */
  readonly instructions: string;
  readonly env: Environment;
  /** Writes a file that the agent can read, and returns its path. */
  readonly write: (name: string, text: string) => string;
};

export type Preset = {
  /** How the runner prompts the agent: over ACP, through a terminal, or not at all (`program`). */
  readonly driver: "acp" | "terminal" | "program";
  /** What to do if the agent does not connect to Cotal's MCP tools. */
  readonly toolsHint?: string;
  /**
   * The persona settings that the program receives when it starts. If they are not listed, the model is set through
   * ACP, and the instructions go in the first prompt.
   */
  readonly passes?: readonly ("model" | "instructions")[];
  readonly configure?: (context: PresetContext) => { readonly args?: readonly string[]; readonly env?: Environment };
  /** Vendor-specific options for opening an ACP session. */
  readonly sessionMeta?: Record<string, unknown>;
};

const GEMINI_API = "https://generativelanguage.googleapis.com";

const modelFlag = ({ model }: Persona): string[] => (model === undefined ? [] : [`--model=${model}`]);

export const PRESETS: Readonly<Record<PresetName, Preset>> = {
  gemini: {
    driver: "acp",
    toolsHint: "run gemini in the agent's directory and trust the folder, or set GEMINI_CLI_TRUST_WORKSPACE=true",
    passes: ["model"],
    configure: ({ persona, env }) => ({
      args: ["--acp", ...modelFlag(persona)],
      env: {
        GEMINI_CLI_NO_RELAUNCH: "true",
        // With only a key and no sign-in method in its settings, Gemini reopens a conversation only if this is set.
        ...("GEMINI_API_KEY" in env ? { GOOGLE_GEMINI_BASE_URL: env["GOOGLE_GEMINI_BASE_URL"] ?? GEMINI_API } : {}),
      },
    }),
  },
  opencode: {
    driver: "acp",
    passes: ["model", "instructions"],
    configure: ({ persona, instructions, env, write }) => {
      const own = parseOwn<{ model?: string; instructions?: string[] }>(env["OPENCODE_CONFIG_CONTENT"] ?? "");
      const files = [...(own?.instructions ?? []), write("instructions.md", instructions)];
      return {
        args: ["acp"],
        env: {
          OPENCODE_CONFIG_CONTENT: JSON.stringify({ ...own, model: persona.model ?? own?.model, instructions: files }),
          // By default OpenCode asks for nothing, so the persona's `permissions` would have no effect.
          OPENCODE_PERMISSION: env["OPENCODE_PERMISSION"] ?? '{"edit":"ask","bash":"ask","webfetch":"ask"}',
          // It also listens on a loopback port, which any local user could otherwise use.
          OPENCODE_SERVER_PASSWORD: randomUUID(),
        },
      };
    },
  },
  qwen: {
    driver: "acp",
    passes: ["model"],
    configure: ({ persona, env, write }) => ({
      args: ["--acp", "--approval-mode=default", ...modelFlag(persona)],
      env: {
        QWEN_CODE_NO_RELAUNCH: "true",
        // Otherwise the first turn starts before our tools have loaded, and they are hidden behind a search tool.
        QWEN_CODE_LEGACY_MCP_BLOCKING: "1",
        QWEN_CODE_SYSTEM_DEFAULTS_PATH:
          env["QWEN_CODE_SYSTEM_DEFAULTS_PATH"] ?? write("defaults.json", '{"tools":{"toolSearch":{"enabled":false}}}'),
      },
    }),
  },
  claude: {
    driver: "acp",
    passes: ["model"],
    configure: ({ persona: { model } }) => ({ env: model === undefined ? {} : { ANTHROPIC_MODEL: model } }),
    sessionMeta: { claudeCode: { options: { allowedTools: ["mcp__cotal"] } } },
  },
  codex: {
    driver: "acp",
  },
  // The built-in agent that gives fixed replies and uses no model.
  scripted: { driver: "acp", passes: ["model", "instructions"] },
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
