/**
 * A scripted language model for coding agents. It speaks the Anthropic, Gemini and both OpenAI APIs.
 *
 * A test registers a list of steps and gets a word to put in its message. The conversation's last such word selects the
 * list, and the number of tool results after it selects the step. So retries and side requests do not disturb a script.
 */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

export type Step =
  /** `tokens` replaces the 10 input tokens of a reply, in the Anthropic API. `thoughts` are Gemini's thinking tokens. */
  | { say: string; stop?: "refusal" | "length"; tokens?: number; thoughts?: number }
  | { shell: string; background?: boolean }
  | { write: string; text: string }
  | { edit: string; from: string; to: string }
  | { read: string }
  /** Uses the program's own tool for questions, in Claude Code and Codex. */
  | { ask: string; choices: string[] }
  | { tool: string; args: object; server?: string }
  /** `fields` are added to the response's `error`. */
  | { status: number; message?: string; code?: string; fields?: object; headers?: Record<string, string> }
  | { hang: true };

/** `request` is the body of the model request, and `results` are the results of the script's earlier steps. */
export type Script = readonly (Step | ((seen: { request: string; results: string[] }) => Step))[];

export type CodingModel = {
  /** Returns the word that selects the script. After its last step, the model repeats the last tool result. */
  readonly script: (...steps: Script) => string;
  /** The body and `Authorization` header of every request so far. */
  readonly requests: readonly { body: string; authorization: string | undefined }[];
  /** Also listens on a port of this machine, for a sandbox's proxy. Returns `HOST:PORT`. */
  readonly listenOnLoopback: () => Promise<string>;
  readonly close: () => void;
};

/**
 * Node closes a connection that is idle for about as long as an approval takes on a busy machine. A request that is sent
 * at that moment fails, and if the program's retries are off, the whole turn would be repeated.
 */
const KEEP_CONNECTIONS = { keepAliveTimeout: 0 };

const WORD = /SCRIPT-\d+/g;
const flatten = (content) =>
  typeof content === "string" ? content : (content ?? []).map((part) => part.text ?? "").join("\n");
const events = (list, named = false) =>
  list.map((event) => `${named ? `event: ${event.type}\n` : ""}data: ${JSON.stringify(event)}\n\n`).join("");

const questionOf = ({ ask, choices }) => ({
  question: ask,
  header: "Question",
  options: choices.map((label) => ({ label, description: "A choice" })),
});

/** The tools that Gemini CLI, Qwen Code, OpenCode and Claude Code offer differ only in their names. */
function namedCall(step, tools) {
  const pick = (pattern, args) => {
    const name = tools.find((tool) => pattern.test(tool));
    return name === undefined ? { say: `No tool matches ${pattern}.` } : { name, args };
  };
  const isOpenCode = tools.includes("bash");
  const file = (path) => (isOpenCode ? { filePath: path } : { file_path: path });
  if ("shell" in step) {
    const background = step.background ? { run_in_background: true } : {};
    return pick(/^(bash|run_shell_command)$/i, { command: step.shell, description: "Run it", ...background });
  }
  if ("write" in step) return pick(/^write(_file)?$/i, { ...file(step.write), content: step.text });
  if ("ask" in step) return pick(/^AskUserQuestion$/, { questions: [{ ...questionOf(step), multiSelect: false }] });
  if ("read" in step) return pick(/^read(_file)?$/i, file(step.read));
  if ("edit" in step) {
    const change = isOpenCode
      ? { oldString: step.from, newString: step.to }
      : { old_string: step.from, new_string: step.to, ...(tools.includes("replace") && { instruction: "Change it" }) };
    return pick(/^(edit|replace)$/i, { ...file(step.edit), ...change });
  }
  return "tool" in step ? pick(new RegExp(`(^|_)${step.tool}$`), step.args) : step;
}

/** Codex has one tool, which runs JavaScript that calls the others. */
function codexCall(step) {
  const call = (tool, args) => ({
    name: "exec",
    args: `// @exec: {"yield_time_ms": 600000}
      text(await tools[ALL_TOOLS.find(({ name }) => name.endsWith("${tool}")).name](${JSON.stringify(args)}))`,
  });
  const marked = (mark, lines) => lines.trimEnd().replace(/^/gm, mark);
  const patch = (hunk) => call("apply_patch", `*** Begin Patch\n${hunk}\n*** End Patch\n`);
  if ("shell" in step) {
    return call("exec_command", { cmd: step.shell, sandbox_permissions: "require_escalated", justification: "Run it" });
  }
  if ("ask" in step) return { name: "request_user_input", args: { questions: [{ id: "first", ...questionOf(step) }] } };
  if ("read" in step) return call("exec_command", { cmd: `cat ${step.read}` });
  if ("write" in step) return patch(`*** Add File: ${step.write}\n${marked("+", step.text)}`);
  if ("edit" in step) {
    return patch(`*** Update File: ${step.edit}\n@@\n${marked("-", step.from)}\n${marked("+", step.to)}`);
  }
  return "tool" in step ? call(step.tool, step.args) : step;
}

/** Each API gives the conversation as `{ user }` and `{ result }` items, its tools' names, and a reply for a step. */
const APIS = {
  anthropic: {
    conversation: ({ messages }) =>
      messages
        .filter(({ role }) => role === "user")
        .flatMap(({ content }) => (typeof content === "string" ? [{ text: content }] : content))
        .filter((part) => part.content?.[0]?.type !== "tool_reference")
        .map((part) => (part.type === "tool_result" ? { result: flatten(part.content) } : { user: part.text })),
    tools: ({ tools = [] }) => tools.map(({ name }) => name),
    // Claude Code loads an MCP tool, and some of its own, when the model searches for it.
    call: (step, tools) => {
      const server = step.tool?.startsWith("cotal_") ? "cotal" : step.server;
      const name = server ? `mcp__${server}__${step.tool}` : step.tool;
      return name && tools.includes("ToolSearch") && !tools.includes(name)
        ? { name: "ToolSearch", args: { query: `select:${name}` } }
        : namedCall(step, tools);
    },
    reply: ({ say, stop, name, args, tokens = 10 }, id, { model }) => {
      const usage = { input_tokens: tokens, output_tokens: 5 };
      const block = name ? { type: "tool_use", id: `toolu_${id}`, name, input: {} } : { type: "text", text: "" };
      const delta = name
        ? { type: "input_json_delta", partial_json: JSON.stringify(args) }
        : { type: "text_delta", text: say };
      const reason = name ? "tool_use" : ({ refusal: "refusal", length: "max_tokens" }[stop] ?? "end_turn");
      const message = { id: `msg_${id}`, type: "message", role: "assistant", model, content: [], usage };
      return events(
        [
          { type: "message_start", message },
          { type: "content_block_start", index: 0, content_block: block },
          { type: "content_block_delta", index: 0, delta },
          { type: "content_block_stop", index: 0 },
          { type: "message_delta", delta: { stop_reason: reason }, usage },
          { type: "message_stop" },
        ],
        true,
      );
    },
  },
  responses: {
    conversation: ({ input }) =>
      input.map((item) => {
        if (item.type?.endsWith("_call_output")) return { result: flatten(item.output) };
        return item.role === "user" ? { user: flatten(item.content) } : {};
      }),
    // A request with an output format asks for a title.
    tools: (body) => (body.text?.format?.schema ? [] : ["exec"]),
    call: codexCall,
    reply: ({ say, stop, name, args }, id) => {
      const call =
        typeof args === "string"
          ? { type: "custom_tool_call", input: args }
          : { type: "function_call", arguments: JSON.stringify(args) };
      const item = name
        ? { ...call, id: `fc_${id}`, call_id: `call_${id}`, name }
        : { type: "message", id: `msg_${id}`, role: "assistant", content: [{ type: "output_text", text: say }] };
      const response = { id: `resp_${id}`, usage: { input_tokens: 10, output_tokens: 5, total_tokens: 15 } };
      const reason = { refusal: "content_filter", length: "max_output_tokens" }[stop];
      return events(
        [
          { type: "response.created", response },
          { type: "response.output_item.added", output_index: 0, item: name ? item : { ...item, content: [] } },
          ...(name ? [] : [{ type: "response.output_text.delta", item_id: item.id, output_index: 0, delta: say }]),
          { type: "response.output_item.done", output_index: 0, item },
          reason
            ? { type: "response.incomplete", response: { ...response, incomplete_details: { reason } } }
            : { type: "response.completed", response },
        ],
        true,
      );
    },
  },
  gemini: {
    conversation: ({ contents }) =>
      contents
        .filter(({ role }) => role === "user")
        .flatMap(({ parts }) => parts)
        .map((part) =>
          part.functionResponse
            ? { result: Object.values(part.functionResponse.response).join("\n") }
            : { user: part.text },
        ),
    tools: ({ tools = [] }) => tools.flatMap((tool) => tool.functionDeclarations ?? []).map(({ name }) => name),
    call: namedCall,
    reply: ({ say, stop, name, args, thoughts = 0 }, _id, _body, streams) => {
      const content = { role: "model", parts: [name ? { functionCall: { name, args } } : { text: say }] };
      const response = {
        candidates: [{ content, finishReason: { refusal: "SAFETY", length: "MAX_TOKENS" }[stop] ?? "STOP" }],
        usageMetadata: {
          promptTokenCount: 10,
          candidatesTokenCount: 5,
          thoughtsTokenCount: thoughts,
          totalTokenCount: 15 + thoughts,
        },
      };
      return streams ? events([response]) : JSON.stringify(response);
    },
  },
  chat: {
    conversation: ({ messages }) =>
      messages.map(({ role, content }) => ({ [role === "tool" ? "result" : role]: flatten(content) })),
    tools: ({ tools = [] }) => tools.map((tool) => tool.function.name),
    call: namedCall,
    reply: ({ say, stop, name, args }, id, { model }, streams) => {
      const call = { index: 0, id, type: "function", function: { name, arguments: JSON.stringify(args) } };
      const message = { role: "assistant", ...(name ? { tool_calls: [call] } : { content: say }) };
      const reason = name ? "tool_calls" : ({ refusal: "content_filter", length: "length" }[stop] ?? "stop");
      const response = {
        id,
        created: 1,
        model,
        choices: [{ index: 0, [streams ? "delta" : "message"]: message, finish_reason: reason }],
        usage: { prompt_tokens: 10, completion_tokens: 5, total_tokens: 15 },
      };
      return streams ? `${events([response])}data: [DONE]\n\n` : JSON.stringify(response);
    },
  },
};

function apiOf(url: string) {
  if (/\/messages(\?|$)/.test(url)) return APIS.anthropic;
  if (url.endsWith("/responses")) return APIS.responses;
  if (url.endsWith("/chat/completions")) return APIS.chat;
  return /generateContent/i.test(url) ? APIS.gemini : undefined;
}

/** Listens on a Unix socket, which a process in another network namespace can reach. */
export async function startCodingModel(socket: string): Promise<CodingModel> {
  const scripts = new Map<string, Script>();
  const requests: CodingModel["requests"][number][] = [];
  const nextStep = (api, request: string) => {
    const body = JSON.parse(request);
    const tools = api.tools(body);
    // A request without tools is a side task, such as a title.
    if (tools.length === 0) return { say: "ok" };
    const items = api.conversation(body);
    const start = items.findLastIndex(({ user }) => user?.match(WORD));
    const results = items.slice(start + 1).flatMap(({ result }) => result ?? []);
    const script = scripts.get(items[start]?.user.match(WORD).at(-1)) ?? [];
    const step = script[results.length] ?? { say: `Result: ${results.at(-1)}` };
    return api.call(typeof step === "function" ? step({ request, results }) : step, tools);
  };
  const respond = async (request, response) => {
    const { url = "", method, headers } = request;
    const body = await text(request).catch(() => "");
    const json = (status: number, value: object, more: object = { "retry-after": "1" }) =>
      response.writeHead(status, { "content-type": "application/json", ...more }).end(JSON.stringify(value));
    if (/count_?tokens/i.test(url)) return json(200, { input_tokens: 10, totalTokens: 10 });
    const api = apiOf(url);
    if (api === undefined || method !== "POST" || body === "") return json(404, {});
    requests.push({ body, authorization: headers.authorization });
    const step = nextStep(api, body);
    if (step.hang) return;
    if (step.status) {
      const { status, message = "scripted failure", code = status } = step;
      const type = status === 400 ? "invalid_request_error" : "api_error";
      const error = { type, message, code: api === APIS.gemini ? status : code, ...step.fields };
      return json(status, { type: "error", error }, step.headers);
    }
    const parsed = JSON.parse(body);
    const streams = parsed.stream ?? url.includes("stream");
    response.writeHead(200, { "content-type": streams ? "text/event-stream" : "application/json" });
    response.end(api.reply(step, randomUUID().replaceAll("-", ""), parsed, streams));
  };
  const [server, onPort] = [1, 2].map(() =>
    createServer(KEEP_CONNECTIONS, (request, response) => void respond(request, response)),
  );
  await once(server.listen(socket), "listening");
  return {
    script: (...steps) => {
      const word = `SCRIPT-${scripts.size}`;
      scripts.set(word, steps);
      return word;
    },
    requests,
    listenOnLoopback: async () => {
      await once(onPort.listen(0, "127.0.0.1"), "listening");
      return `127.0.0.1:${(onPort.address() as AddressInfo).port}`;
    },
    close: () => [server, onPort].forEach((each) => each.close().closeAllConnections()),
  };
}

/** Returns the step with which a coder of `cotal do` gives its commit message, if it has been asked for one. */
export function messageStep(
  { request, results }: { request: string; results: string[] },
  commitMessage: string,
): Step | undefined {
  if (!request.includes("Write the commit message")) return undefined;
  return results.length > 0
    ? { say: "Done." }
    : { tool: "cotal_answer", args: { value: JSON.stringify({ commitMessage }) } };
}
