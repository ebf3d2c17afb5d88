/** The hook events, replies and settings of each supported client. */
import { isObject } from "../../../shared/core/contract/json.ts";
import { shellQuote } from "../../../shared/core/shell-quote.ts";

export type HookClient = {
  /** Where the settings go, relative to the user's project unless it starts with `~`. */
  readonly file: string;
  /** What else the user must do. */
  readonly nextStep: string;
  /** The event before the model gets a prompt. */
  readonly promptEvent: string;
  /** The event at the end of a turn, and the decision that continues the turn. */
  readonly stopEvent: string;
  readonly decision: string;
  /** In the client's unit. */
  readonly timeout: number;
  /** The events after which the client may be idle. Empty if a hook cannot wake it. */
  readonly idleEvents: readonly string[];
};

const TIMEOUT_SECONDS = 30;
/** Claude Code ends a waiting hook after this time. Its timers cannot run for much longer. */
const WAIT_SECONDS = 20 * 86_400;
const TURN = { promptEvent: "UserPromptSubmit", stopEvent: "Stop", decision: "block", timeout: TIMEOUT_SECONDS };

export const HOOK_CLIENTS: ReadonlyMap<string, HookClient> = new Map<string, HookClient>([
  [
    "claude",
    {
      ...TURN,
      file: ".claude/settings.local.json",
      nextStep: "restart the client",
      idleEvents: ["SessionStart", "Stop", "StopFailure"],
    },
  ],
  [
    "codex",
    { ...TURN, file: "~/.codex/hooks.json", nextStep: "restart Codex and trust them with /hooks", idleEvents: [] },
  ],
  [
    "gemini",
    {
      file: ".gemini/settings.json",
      nextStep: "restart the client",
      promptEvent: "BeforeAgent",
      stopEvent: "AfterAgent",
      decision: "deny",
      timeout: TIMEOUT_SECONDS * 1000,
      idleEvents: [],
    },
  ],
]);

/**
 * Whether the caller is another program that reads Claude Code's settings, such as GitHub Copilot CLI. It would wait
 * for the waiting hook. Either program can start the other and pass on its variables, so the event is checked first.
 */
export function isClaudeImitator(event: unknown, env: NodeJS.ProcessEnv): boolean {
  const fields = isObject(event) ? event : {};
  const session = env["CLAUDE_CODE_SESSION_ID"];
  if (session !== undefined && session === fields["session_id"]) return false;
  if ("timestamp" in fields || "cursor_version" in fields) return true;
  return env["CLAUDE_PROJECT_DIR"] !== undefined && (env["CLAUDECODE"] ?? env["CLAUDE_CODE_ENTRYPOINT"]) === undefined;
}

/** `words` are the program and arguments of `cotal hook`. */
export function renderHooks(client: HookClient, words: readonly string[]): string {
  const command = words.map(shellQuote).join(" ");
  const report = { type: "command", command, timeout: client.timeout };
  const wait = { type: "command", command: `${command} --wait`, asyncRewake: true, timeout: WAIT_SECONDS };
  const turnEvents = [client.promptEvent, client.stopEvent];
  const hooks = [...new Set([...turnEvents, ...client.idleEvents])].map((event): [string, object] => [
    event,
    [
      {
        hooks: [...(turnEvents.includes(event) ? [report] : []), ...(client.idleEvents.includes(event) ? [wait] : [])],
      },
    ],
  ]);
  return JSON.stringify({ hooks: Object.fromEntries(hooks) }, undefined, 2);
}
