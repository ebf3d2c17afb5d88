/** The agent programs that presets start: where each comes from, and what it needs from the manager's environment. */
import type { PresetName } from "../files/persona.ts";
import { agentVariableAdvice } from "../../core/keys/deployment.ts";

export type Program = {
  /** The executable, unless the persona has a `command`. */
  readonly program: string;
  /** If the executable is an adapter: the vendor's own command, which shows that the user has this agent. */
  readonly vendorCommand?: string;
  /** The npm package that provides it. */
  readonly package: string;
  /** The version of the package that Cotal is tested with. */
  readonly version: string;
  /** The manager's environment variables that this agent needs. */
  readonly variables: RegExp;
  /** What to do if the agent is not signed in to its model provider. */
  readonly signIn: string;
};

/** Not all of `CLAUDE_CODE_*`: some describe the session that ran `cotal up`, and some turn off safety prompts. */
const CLAUDE_VARIABLES = new RegExp(
  [
    "^ANTHROPIC_",
    "^CLAUDE_CONFIG_DIR$",
    "^CLAUDE_CODE_(?:USE_|MAX_|CLIENT_(?:CERT|KEY))",
    String.raw`^CLAUDE_CODE_(?:OAUTH_TOKEN|SKIP_\w+_AUTH|SUBAGENT_MODEL|EFFORT_LEVEL|API_KEY_HELPER_TTL_MS)$`,
    "^CLAUDE_CODE_DISABLE_(?:AUTO_MEMORY|BACKGROUND_TASKS|EXPERIMENTAL_BETAS|(?:ADAPTIVE_)?THINKING|WEB_FETCH)$",
    "^DISABLE_(?:PROMPT_CACHING|INTERLEAVED_THINKING$|COST_WARNINGS$)",
    "^(?:API_TIMEOUT_MS|MAX_(?:THINKING|MCP_OUTPUT)_TOKENS|MCP_(?:TOOL_)?TIMEOUT)$",
    "^BASH_(?:(?:DEFAULT|MAX)_TIMEOUT_MS|MAX_OUTPUT_LENGTH)$",
  ].join("|"),
);

export const PROGRAMS: Readonly<Partial<Record<PresetName, Program>>> = {
  gemini: {
    program: "gemini",
    package: "@google/gemini-cli",
    version: "0.72.0",
    variables: /^(?:GEMINI|GOOGLE)_/,
    signIn: `${agentVariableAdvice("GEMINI_API_KEY")}, or run gemini once to sign in`,
  },
  opencode: {
    program: "opencode",
    package: "opencode-ai",
    version: "1.19.5",
    variables: /^OPENCODE_|^(?:ANTHROPIC|OPENAI|OPENROUTER)_API_KEY$/,
    signIn: "run opencode auth login, or list your provider's key in the persona's env",
  },
  qwen: {
    program: "qwen",
    package: "@qwen-code/qwen-code",
    version: "0.24.4",
    variables: /^(?:QWEN|OPENAI|DASHSCOPE)_/,
    signIn: `${agentVariableAdvice("OPENAI_API_KEY, OPENAI_BASE_URL and OPENAI_MODEL")}, or run qwen once to sign in`,
  },
  claude: {
    program: "claude-agent-acp",
    vendorCommand: "claude",
    package: "@agentclientprotocol/claude-agent-acp",
    version: "0.101.0",
    variables: CLAUDE_VARIABLES,
    signIn: agentVariableAdvice("ANTHROPIC_API_KEY"),
  },
  codex: {
    program: "codex-acp",
    vendorCommand: "codex",
    package: "@agentclientprotocol/codex-acp",
    version: "2.13.0",
    variables: /^(?:CODEX|OPENAI)_/,
    signIn: `${agentVariableAdvice("OPENAI_API_KEY")}, or run codex login`,
  },
};

/** Always names a version: without one, npm picks the newest that supports the user's Node, which may be very old. */
export const installCommand = (program: Program): [string, ...string[]] => [
  "npm",
  "install",
  "-g",
  `${program.package}@${program.version}`,
];

/** The launch option with which `cotal do` lets the scripted agent write a file. */
export const EDIT_OPTION = "edit-for-cotal-do";
