/** Reads what ACP leaves to each vendor: the cause of an error or an early stop, token counts, and which tool wants permission. */
import type { PromptResponse } from "@agentclientprotocol/sdk";
import type { PresetName } from "../../../../shared/agents/files/persona.ts";
import type { ConditionCode } from "./driver.ts";
import { SuppliedText } from "./supplied-text.ts";
import { at } from "../../../../shared/agents/programs/presets/preset.ts";
import { OTHER_SERVER_NAME } from "../../../../shared/agents/programs/presets/gemini.ts";

/** ACP's JSON-RPC error code for a missing sign-in. */
const AUTH_REQUIRED = -32000;

/** The word alone, as in "the mailbox quota must be positive", does not say that a quota has ended. */
const QUOTA_USED_UP =
  /(?<!disk )\bquota(?: has been| has| is| was| limit)?[ _-]?(?:exceeded|exhausted|reached|used up|will reset)|(?:exceeded|exhausted|reached|out of|no remaining) (?:\w+ ){0,3}(?<!disk )quota/i;
const RATE_LIMIT = new RegExp(
  `rate[ _-]?limit|usage limit|you.ve (?:hit|reached) your|resource[ _]exhausted|${QUOTA_USED_UP.source}`,
  "i",
);

/** Each row matches the HTTP status or error text that an agent passes on from its model API. The first match wins. */
const OUTAGES: readonly (readonly [ConditionCode, RegExp, RegExp])[] = [
  ["auth", /^40[13]$/, /api[ _-]?key|unauthori[sz]ed|unauthenticated|authentication/i],
  [
    "billing",
    /^402$/,
    /insufficient[ _](?:quota|balance|credits)|credit balance|billing_error|out of (?:extra )?usage/i,
  ],
  ["rate_limit", /^429$/, new RegExp(`too many requests|${RATE_LIMIT.source}`, "i")],
  ["overloaded", /^(?:503|529)$/, /overloaded|service (?:is |temporarily )?unavailable|high demand|at capacity/i],
  ["model", /^404$/, /model[ _]not[ _]found/i],
  [
    "server",
    /^50[024]$/,
    /internal server error|bad gateway|gateway time-?out|fetch failed|connection (?:error|failed)|error sending request|(?:cannot|unable to) connect|ECONN|ENOTFOUND|EAI_AGAIN|ETIMEDOUT/i,
  ],
];
/**
 * For the preset `acp`. Such a program may call any server, so a status such as 403 or 404 is usually about one request.
 * Only words about a model or an account, or a server that is down, mean that other requests could fail too.
 */
const OUTAGES_OF_ANY_PROGRAM: readonly (readonly [ConditionCode, RegExp])[] = [
  ["auth", /\bapi[ -]key\b|invalid_api_key|authentication_error/i],
  ["billing", /insufficient[ _](?:quota|credits)|credit balance|billing_error|out of (?:extra )?usage/i],
  ["rate_limit", RATE_LIMIT],
  // Whichever server says this, the request can succeed later.
  ["rate_limit", /too many requests|\b(?:status|code|error|http)\W{0,3}429\b/i],
  ["overloaded", /overloaded|high demand/i],
  ["model", /model[ _]not[ _]found/i],
];
const SERVER_DOWN: ReadonlySet<ConditionCode> = new Set(["overloaded", "server"]);
/** The providers' own sentences and error codes. Any other server can use the more general words above too. */
const PROVIDERS_WORDING =
  /you.ve (?:hit|reached) your (?:\w+ )?limit|API usage limits|out of extra usage|credit balance is too low|exceeded your current quota|your quota will reset|individual quota reached|\bQuota exhausted: |insufficient_quota|invalid_api_key|(?:billing|authentication|rate_limit|overloaded)_error/i;
const URLS = /https?:\/\/[^\s"]+/g;
const QUOTA_END = /quota|usage limit|you.ve (?:hit|reached) your/i;
/** Qwen Code: "Quota exhausted: … or switch to another API key", which would otherwise count as a rejected key. */
const QUOTA_EXHAUSTED = /\bQuota exhausted: /;
const PER_MINUTE = /per[ _-]?min/i;
const HTTP_STATUS = /(?:status|code|error|http|details)\W{1,6}([45]\d\d)\b/i;
/** Everything from which an outage is recognised. It must have no capturing group. */
const OUTAGE_PHRASES = new RegExp(
  [...OUTAGES.map(([, , words]) => words), PROVIDERS_WORDING, /\b[45]\d\d\b/].map(({ source }) => source).join("|"),
  "gi",
);

const CONTEXT_FULL =
  /prompt is too long|input is too long|context[ _](?:window|length)|(?:exceeds the available|larger than the max) context size|exceed_context_size|context size has been exceeded|maximum context|token count.{0,40}exceeds|request[ _](?:is )?too[ _]large/i;
const OUTPUT_LIMIT = /max_output_tokens|output token maximum/i;
const REFUSED = /content_filter|usage polic/i;
/** Qwen Code reports this after it has repeated the request itself. */
const EMPTY_ANSWER = /stream ended with empty response/i;
/** Such as Codex's "The current model does not support image input", or "image_url is only supported by certain models". */
const NO_IMAGES =
  /(?:not|n't) support (?:\w+ )?(?:image|vision)|image\w*(?: inputs?)? (?:is|are) (?:not|only) supported|no endpoints found that support image|not a multimodal model/i;
const CONVERSATION_ENDED =
  /session (?:not found|has ended)|resource not found.{0,8}sessionId|start a new session|process (?:has )?exited|connection to codex was lost/i;
const EARLY_STOPS: Readonly<Record<string, string>> = {
  refusal: "the model refused",
  max_tokens: "the model reached its token limit",
  max_turn_requests: "the agent reached its limit of requests in one turn",
  cancelled: "the agent cancelled the turn, as some do when a request is denied",
};

export type Explained = {
  readonly message: string;
  /** Set if the model's provider is at fault. */
  readonly outage?: ConditionCode | undefined;
  /** Set if the error could also be about this prompt alone. */
  readonly isUncertain?: boolean | undefined;
  /** When the provider's usage limit resets. */
  readonly resetsAt?: number | undefined;
  /** Set if the conversation can take no more prompts. */
  readonly conversation?: "full" | "ended" | undefined;
};

export const newSuppliedText = (): SuppliedText => new SuppliedText(OUTAGE_PHRASES);

/** `supplied` has the text of the turn's prompt and tools, which does not count as evidence of an outage. */
export function explainError(error: unknown, preset?: PresetName, supplied = newSuppliedText()): Explained {
  const code = at(error, "code");
  const data = at(error, "data", "details") ?? (code === AUTH_REQUIRED ? "" : at(error, "data")) ?? "";
  const message = [at(error, "message"), typeof data === "string" ? data : JSON.stringify(data)]
    .filter(Boolean)
    .join(": ");
  if (CONVERSATION_ENDED.test(message)) return { message, conversation: "ended" };
  // A limit of tokens per minute can have the same wording.
  if (CONTEXT_FULL.test(message) && statusIn(message, code) !== "429") return { message, conversation: "full" };
  const outage = outageIn(supplied.withoutQuotations(message), code, preset);
  if (outage === undefined) return { message };
  const unsupplied = supplied.withoutPhrases(message);
  const isCertain =
    preset === "acp" ? PROVIDERS_WORDING.test(unsupplied) : outageIn(unsupplied, code, preset) !== undefined;
  return isCertain ? { message, outage } : { message, outage, isUncertain: true };
}

const statusIn = (text: string, code: unknown): string =>
  typeof code === "number" && code > 0 ? String(code) : (HTTP_STATUS.exec(text)?.[1] ?? "");

function outageIn(text: string, code: unknown, preset: PresetName | undefined): ConditionCode | undefined {
  if (QUOTA_EXHAUSTED.test(text)) return "rate_limit";
  const status = statusIn(text, code);
  const evidence = preset === "acp" ? text.replaceAll(URLS, "") : text;
  const rows = OUTAGES.filter(([, statuses, words]) => statuses.test(status) || words.test(evidence));
  const row =
    preset === "acp"
      ? (OUTAGES_OF_ANY_PROGRAM.find(([, words]) => words.test(evidence)) ??
        rows.find(([name]) => SERVER_DOWN.has(name)))
      : rows[0];
  return row?.[0] ?? (code === AUTH_REQUIRED ? "auth" : undefined);
}

/** Whether an error says that the provider will refuse requests for long, unlike a limit on their rate. */
export const isQuotaEnd = ({ outage, message, isUncertain }: Explained): boolean =>
  isUncertain !== true &&
  (outage === "billing" || (outage === "rate_limit" && QUOTA_END.test(message) && !PER_MINUTE.test(message)));

export const refusesImages = ({ message }: Explained): boolean => NO_IMAGES.test(message);

/** Says how a turn with a response ended: normally, early, or with an error that the vendor reports in the response. */
export function endingOf(
  response: PromptResponse,
  output: { readonly text: string; readonly usedTools: boolean },
  supplied?: SuppliedText,
): Explained | { readonly stoppedEarly: string | undefined } {
  const failure = at(response, "_meta", "jetbrains", "air", "sessionFailure");
  if (at(failure, "severity") === "error") return explainFailure(failure, supplied);
  const { stopReason } = response;
  // Gemini CLI stops like this when the prompt does not fit in the conversation.
  if (stopReason === "max_tokens" && output.text === "" && !output.usedTools) {
    return { message: "the conversation is too long", conversation: "full" };
  }
  return { stoppedEarly: earlyStopOf(stopReason) };
}

export const earlyStopOf = (stopReason: string): string | undefined =>
  stopReason === "end_turn" ? undefined : (EARLY_STOPS[stopReason] ?? stopReason);

/** Some agents report a refusal or a token limit as an error. Repeating the turn would not help. */
export function earlyStopIn(message: string): string | undefined {
  if (OUTPUT_LIMIT.test(message)) return EARLY_STOPS["max_tokens"];
  if (EMPTY_ANSWER.test(message)) return "the model gave an empty answer, as after a refusal or at a token limit";
  return REFUSED.test(message) ? EARLY_STOPS["refusal"] : undefined;
}

/** Reads Codex's report of a failed turn. Its category decides only if its text does not. */
function explainFailure(failure: unknown, supplied: SuppliedText | undefined): Explained {
  const explained = explainError({ message: at(failure, "title"), data: at(failure, "details") }, "codex", supplied);
  if (explained.outage !== undefined || explained.conversation !== undefined) return explained;
  const category = at(failure, "category");
  const actions = at(failure, "actions");
  const needsNew = Array.isArray(actions) && actions.includes("new_session");
  if (category === "limit")
    return { ...explained, ...(needsNew ? { conversation: "full" } : { outage: "rate_limit" }) };
  if (category === "access") return { ...explained, outage: "auth" };
  return { ...explained, outage: category === "connection" ? "server" : undefined };
}

/** Returns the tokens that a prompt response or a session update reports. */
export function tokensOf(message: unknown): number | undefined {
  const own = sumOfCounts([at(message, "usage", "totalTokens") ?? at(message, "_meta", "usage", "totalTokens")]);
  // Only the counts by model include Claude Code's subagents.
  const models = [at(message, "_meta", "quota", "model_usage")].flat();
  const all = sumOfCounts(models.map((model) => at(model, "token_count", "totalTokens")));
  return all === undefined ? own : Math.max(all, own ?? 0);
}

/**
 * Returns the thinking tokens that a response's total leaves out. Gemini CLI counts them neither there nor as output,
 * unlike the other programs.
 */
export function uncountedThoughts(preset: PresetName, response: PromptResponse): number {
  if (preset !== "gemini") return 0;
  const sumOf = (...names: string[]): number | undefined =>
    sumOfCounts(names.map((name) => at(response, "usage", name)));
  const all = sumOf("inputTokens", "outputTokens", "thoughtTokens") ?? 0;
  return Math.max(0, all - (sumOf("totalTokens") ?? all));
}

/** Returns undefined if none of the values is a count. */
export function sumOfCounts(values: readonly unknown[]): number | undefined {
  const counts = values.filter((value): value is number => Number.isSafeInteger(value) && Number(value) >= 0);
  return counts.length === 0 ? undefined : counts.reduce((sum, count) => sum + count);
}

const WORK_KINDS: readonly unknown[] = ["read", "edit", "delete", "move", "search", "execute", "fetch"];
const WORK_TOOL = /mcp|cotal_(?:invoke|run|spawn)/i;
const MESSAGE_TOOL = /cotal_(?:dm|send|anycast|inbox|history|roster|channels|orientation|status|join|leave)|ToolSearch/;

/** Whether a tool call is for more than messages or planning. This is a guess, and grants nothing. */
export function isWork(call: unknown): boolean {
  const paths = [["title"], ["rawInput", "tool"], ["_meta", "toolName"], ["_meta", "claudeCode", "toolName"]];
  const names = paths.map((path) => at(call, ...path)).join(" ");
  return !MESSAGE_TOOL.test(names) && (WORK_KINDS.includes(at(call, "kind")) || WORK_TOOL.test(names));
}

/** Whether a tool call is for one of `tools` on our MCP server. Its title proves nothing: the model can choose it. */
export function isOwnTool(toolCall: unknown, tools: readonly string[]): boolean {
  const meta = at(toolCall, "_meta");
  const gemini = at(meta, "gemini-cli", "mcp");
  if (["cotal", OTHER_SERVER_NAME].some((name) => name === at(gemini, "server_name")))
    return tools.some((tool) => tool === at(gemini, "tool_name"));
  // Only Codex's adapter sets this mark, and it then writes the input too.
  if (at(meta, "is_mcp_tool_call") === true && at(toolCall, "rawInput", "server") === "cotal") {
    return tools.some((tool) => tool === at(toolCall, "rawInput", "tool"));
  }
  const name = at(meta, "toolName") ?? at(meta, "claudeCode", "toolName");
  return tools.some((tool) => name === `mcp__cotal__${tool}`);
}
