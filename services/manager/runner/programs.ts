/** The agent programs that presets start: where each comes from, and what it needs from the manager's environment. */
import type { PresetName } from "../../../shared/agents/persona.ts";

export type Program = {
  /** The executable, unless the persona has a `command`. */
  readonly program: string;
  /** The npm package that provides it. */
  readonly package: string;
  /** The manager's environment variables that this agent needs. */
  readonly variables: RegExp;
  /** What to do if the agent is not signed in to its model provider. */
  readonly signIn: string;
};

export const PROGRAMS: Readonly<Partial<Record<PresetName, Program>>> = {
  gemini: {
    program: "gemini",
    package: "@google/gemini-cli",
    variables: /^(?:GEMINI|GOOGLE)_/,
    signIn: "set GEMINI_API_KEY before cotal up, or run gemini once to sign in",
  },
  opencode: {
    program: "opencode",
    package: "opencode-ai",
    variables: /^OPENCODE_|^(?:ANTHROPIC|OPENAI|OPENROUTER)_API_KEY$/,
    signIn: "run opencode auth login, or list your provider's key in the persona's env",
  },
  qwen: {
    program: "qwen",
    package: "@qwen-code/qwen-code",
    variables: /^(?:QWEN|OPENAI|DASHSCOPE)_/,
    signIn: "set OPENAI_API_KEY, OPENAI_BASE_URL and OPENAI_MODEL before cotal up, or run qwen once to sign in",
  },
  claude: {
    program: "claude-agent-acp",
    package: "@agentclientprotocol/claude-agent-acp",
    variables: /^ANTHROPIC_|^CLAUDE_(?:CONFIG_DIR$|CODE_(?:OAUTH_TOKEN$|USE_))/,
    signIn: "set ANTHROPIC_API_KEY before cotal up",
  },
  codex: {
    program: "codex-acp",
    package: "@agentclientprotocol/codex-acp",
    variables: /^(?:CODEX|OPENAI)_/,
    signIn: "run codex login",
  },
};
