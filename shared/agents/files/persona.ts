/**
 * The persona: the settings and instructions from which the manager starts an agent. See docs/reference/team-files.md.
 */
import { z } from "zod";
import { durationMs } from "../../core/contract/duration.ts";
import { channelPattern } from "../../core/contract/channels.ts";
import { toCotalError } from "../../core/contract/errors.ts";
import { ROLE_TOKEN } from "../../core/contract/grammar.ts";
import { Peers } from "./peers.ts";
import { PermissionRules } from "./permission-rules.ts";
import type { A2aFields } from "./a2a-fields.ts";
import type { ModelFields } from "./model-fields.ts";
import { McpServers } from "./mcp-servers.ts";
import { SandboxHost } from "../sandbox/settings.ts";
import { APPROVER, MAX_APPROVERS } from "../../checkpoints/contract/approvers.ts";

export { defaultAgentName } from "../../core/contract/agent-names.ts";

/** Presets that run the program given in `command`. */
export const COMMAND_PRESETS = ["acp", "terminal", "program"] as const;
export const PRESET_NAMES = [
  "gemini",
  "opencode",
  "qwen",
  "claude",
  "codex",
  "scripted",
  ...COMMAND_PRESETS,
  "a2a",
  "model",
] as const;
export type PresetName = (typeof PRESET_NAMES)[number];
/** Presets that need no other field, so that their name alone describes an agent. */
export const COMPLETE_PRESETS = PRESET_NAMES.filter((name) => ![...COMMAND_PRESETS, "a2a", "model"].includes(name));

export const PROMPT_FORMATS = ["text", "json"] as const;
export type PromptFormat = (typeof PROMPT_FORMATS)[number];

export const MAX_TEXT_LENGTH = 4096;
/** For an agent with a program. A model agent can have many more. */
export const MAX_PROGRAM_TURNS = 64;
const MAX_CONCURRENT_TURNS = 4096;
const MAX_LIST_LENGTH = 256;
/** Node's timers fire at once for delays over 24.8 days. */
const DURATION_FORMAT = { pattern: /^(\d{1,9}) ?(ms|[smhd])$/, minMs: 1, maxMs: 24 * 86_400_000 };

/** Accepts a list, a single entry, or entries separated by commas. */
export function listOf<T>(entry: z.ZodType<T>): z.ZodType<T[]> {
  const split = (value: unknown): unknown => (typeof value === "string" ? value.trim().split(/\s*,\s*/) : value);
  return z.preprocess(split, z.array(entry).max(MAX_LIST_LENGTH));
}

/** A channel or pattern, with or without `#`. */
export const ChannelField: z.ZodType<string> = z.string().transform((text, context) => {
  try {
    if (!/\s/.test(text)) return channelPattern(text);
    context.addIssue("separate channels with commas, as in [general, reviews]");
  } catch (thrown) {
    context.addIssue(toCotalError(thrown).message);
  }
  return z.NEVER;
});

const DURATION_HINT = "expected a duration such as 90s, 10m or 2h, of at most 24d";
export const Duration = z
  .string(DURATION_HINT)
  .transform((text) => durationMs(text, DURATION_FORMAT))
  .pipe(z.number(DURATION_HINT));

// YAML scalars arrive as text, so that `model: 4.10` or a channel named 007 is not altered.
// `wholeNumber` and `Flag` convert that text for the fields that are numbers or booleans.
export const wholeNumber = (minimum: number): z.ZodType<number> =>
  z.preprocess(
    (value) => (typeof value === "string" && /^\d[\d_]*$/.test(value) ? Number(value.replaceAll("_", "")) : value),
    z.int("expected a whole number").min(minimum),
  );
export const Flag = z.union([z.boolean(), z.stringbool()], "expected true or false");

const Name = z.string().regex(ROLE_TOKEN, "use 1 to 64 letters, digits, _ and -");
const Text = z.string().min(1).max(MAX_TEXT_LENGTH);
const Channels = listOf(ChannelField);
const Arguments = z.array(z.string().max(16_384), "expected a list, as in [node, agent.js]").max(MAX_LIST_LENGTH);

/** The fields of a persona's front matter, which a team file can override. */
export const PersonaFields = z
  .object({
    name: Name,
    role: Name,
    /** Accepted, but has no effect. */
    kind: Text,
    description: Text,
    tags: listOf(Text),
    /** Channels that the agent joins. `allowSubscribe` lists those that it may read. */
    subscribe: Channels,
    allowSubscribe: Channels,
    allowPublish: Channels,
    /** Channels whose posts never wake the agent. */
    quiet: Channels,
    /** Channels whose posts never reach the agent. */
    muted: Channels,
    agent: z.enum(PRESET_NAMES, `expected one of ${PRESET_NAMES.join(", ")}`),
    model: Text,
    /** Passed to the agent program, like `model`. */
    variant: Text,
    /** The persona or preset with which the agent continues when its provider's quota ends. */
    fallback: z.string("expected the name of one persona or preset").min(1).max(MAX_TEXT_LENGTH),
    /** Like `fallback`, but the agent's owner is asked first. It has no effect beside `fallback`. */
    offerFallback: z.string("expected the name of one persona or preset").min(1).max(MAX_TEXT_LENGTH),
    /** Extra options of the agent program, by name. */
    launchOptions: z.record(Text, z.union([z.string(), z.number(), z.boolean()]).transform(String)),
    capabilities: listOf(Text),
    /** The only owner who may spawn the agent. By default, anyone may. */
    owner: Text,
    command: z.preprocess(
      (value) => (typeof value === "string" && !/\s/.test(value) ? [value] : value),
      Arguments.min(1),
    ),
    /** Names of the manager's environment variables to pass on. */
    env: listOf(z.string().regex(/^[A-Za-z_]\w{0,127}$/, "list the names of variables, without values")),
    cwd: Text,
    /** With `base`, an agent in a worktree gets the repository's instructions from the commit at which the work begins. */
    instructionsFrom: z.enum(["directory", "base"], "expected directory or base"),
    /** What happens when the agent asks to use a tool. `ask` asks a person. */
    permissions: z.enum(["ask", "allow", "deny"], "expected ask, allow or deny"),
    /** Decide requests before `permissions` does. */
    permissionRules: PermissionRules,
    /** Who approves the calls that wait for a person. By default, the agent's owner. */
    approvers: listOf(z.string().regex(APPROVER, "expected a name such as alice, alice.scout or owner.staff")).refine(
      ({ length }) => length > 0 && length <= MAX_APPROVERS,
      `expected 1 to ${MAX_APPROVERS} approvers`,
    ),
    /** States that a program which Cotal cannot make ask for permission does so by itself. */
    programAsks: Flag,
    /** Commands that need no question under `permissions: ask`. `cotal do` sets this for its coder. */
    preapproved: z
      .strictObject({
        /** Shell commands that Cotal itself runs on the agent's work. */
        checks: z.array(z.string().min(1)),
        /** The patterns of allow rules for Claude Code, such as `npm run *`. */
        claudeRules: z.array(z.string().min(1)),
      })
      .partial(),
    /** The only tools of the agent program that it may use, by the program's own names. Cotal's tools always remain. */
    tools: z.array(z.string()),
    /** Tools of the agent program that it may not use. */
    disallowedTools: z.array(z.string()),
    /** Further MCP servers, by name. */
    mcpServers: McpServers,
    /** Confines the agent and the commands that are run for it. `hosts` are the only ones that it may connect to. */
    sandbox: z.preprocess(
      (value) => Flag.safeParse(value).data ?? value,
      z.union(
        [z.boolean(), z.strictObject({ hosts: listOf(SandboxHost) })],
        "expected true, false, or a list of hosts such as {hosts: [api.anthropic.com, localhost:8080]}",
      ),
    ),
    /** Senders who may prompt the agent. By default, the actors and runs of its owner. */
    acceptFrom: listOf(Text),
    /** With `shared`, all senders have one conversation. By default, each sender and thread has its own. */
    conversations: z.enum(["shared", "per-thread"], "expected shared or per-thread"),
    /** How many of those conversations can have a turn at once. Default: 1, for an A2A agent 16, and for a model agent 512. */
    maxConcurrentTurns: wholeNumber(1).refine(
      (count) => count <= MAX_CONCURRENT_TURNS,
      `expected at most ${MAX_CONCURRENT_TURNS}`,
    ),
    /** In milliseconds after parsing. */
    turnTimeout: Duration,
    /** How long it may be silent in a turn, outside tool calls and approvals. In milliseconds after parsing. */
    stallTimeout: Duration,
    /** How many turns it may spend in one exchange with other agents without doing any work. */
    maxExchangeTurns: wholeNumber(1),
    /** Whether a person's message joins the running turn, if the program supports that. By default it does. */
    steer: Flag,
    /** Whether its program's own tool for questions is turned on, with which it can end a workflow's turn. */
    questionTool: Flag,
    /** Whether a workflow's turn stays open until the peers that it has asked reply. By default, only for `cotal_request`. */
    turnsWaitForPeers: Flag,
    /** Its model gets a tool for each of these, and only those other tools that answering needs. */
    peers: Peers,
    /** Gives the model of `agent: acp` no tools but its peers', and no instructions but the persona's. */
    smallModel: Flag,
    /** Set it to false if an ACP agent's program attaches no file for `@path`. Its prompts then need no escapes for that. */
    expandsMentions: Flag,
    /** Whether an ACP agent's prompts have messages as text for a model, or as JSON lines for a program to parse. */
    promptFormat: z.enum(PROMPT_FORMATS, "expected text or json"),
    /** Stops a pool worker that has had no work for this long. In milliseconds after parsing. */
    stopWhenIdle: Duration,
    maxTurnsPerHour: wholeNumber(1),
    maxTokensPerDay: wholeNumber(1),
    /** `restartWindow` is in milliseconds after parsing. */
    supervise: z.union(
      [Flag, z.strictObject({ maxRestarts: wholeNumber(0), restartWindow: Duration }).partial()],
      "expected true, false, or limits such as {maxRestarts: 3, restartWindow: 60s}",
    ),
  })
  .partial();
export type PersonaFields = z.infer<typeof PersonaFields>;
export const FIELD_NAMES: readonly string[] = Object.keys(PersonaFields.shape);

/** A validated persona with its defaults filled in. It is plain JSON. */
export type Persona = PersonaFields &
  A2aFields &
  ModelFields & {
    /** Set for an A2A agent or a model agent whose persona is not a file on the manager's host. */
    readonly isFromClient?: true;
    readonly name: string;
    readonly subscribe: string[];
    readonly allowSubscribe: string[];
    readonly allowPublish: string[];
    readonly permissions: "ask" | "allow" | "deny";
    /** The text after the front matter. */
    readonly instructions: string;
    /** Front matter that Cotal does not interpret. */
    readonly metadata: Readonly<Record<string, string>>;
  };

/** Stops agents that keep prompting each other. It does not apply to the preset `scripted`, which costs nothing. */
export const DEFAULT_TURNS_PER_HOUR = 300;

/** Whether each sender and thread has its own conversation. */
export const hasThreads = ({ agent, conversations }: PersonaFields): boolean =>
  conversations === undefined ? agent !== "terminal" && agent !== "program" : conversations === "per-thread";

/** A persona with a `command` and no `agent` is an ACP agent. */
export const hasSmallModel = ({ agent, command, smallModel }: PersonaFields): boolean =>
  smallModel === true && (agent === undefined ? command !== undefined : agent === "acp");
