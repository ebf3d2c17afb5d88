/**
 * A scripted language model for managed agents, with the Gemini and OpenAI APIs. It has no dependencies, so it can also
 * run in a container: `node team-model.ts PORT`.
 *
 * It answers in upper case, and passes on "ask NAME QUESTION". It uses plain text unless a message ends in "by tool".
 * "recall" lists the conversation's messages, and "shell COMMAND" makes Gemini CLI run that command. A workflow's ask
 * gets a sample value for each field.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

type Step =
  | { readonly say: string }
  | { readonly tool: string; readonly args: Record<string, string | undefined>; readonly isAnswer?: true };
type Part = { text?: string; functionResponse?: object };
type ModelRequest = {
  contents?: { parts: Part[] }[];
  messages?: { role: string; content?: string | Part[] | null }[];
  tools?: { functionDeclarations?: { name: string }[]; function?: { name: string } }[];
  stream?: boolean;
};

const TOOL_RESULT = "(tool result)";
const SAMPLES: Record<string, unknown> = {
  text: "fine",
  "a number": 1,
  "true or false": true,
  "a list": [],
  "an object": {},
  null: null,
};
const TOKENS_PER_REQUEST = 15;

function linesOf({ contents, messages = [] }: ModelRequest): string[] {
  const parts =
    contents?.flatMap((content) => content.parts) ??
    messages.flatMap(({ role, content }): Part[] => {
      if (role === "tool") return [{ functionResponse: {} }];
      return typeof content === "string" ? [{ text: content }] : (content ?? []);
    });
  return parts.flatMap((part) => (part.functionResponse === undefined ? (part.text ?? "").split("\n") : TOOL_RESULT));
}

/** A blank line and the message's labelled text follow it. */
const TITLE = /^(?:The next \w+ is|Please answer this request) from (\S+?)(?:, in #\S+)?\.$/;
const isMessage = (line: string): boolean => TITLE.test(line);

/** Decides by content, not by order, because agents also make side requests. */
function decide(lines: readonly string[]): Step {
  const index = lines.findLastIndex(isMessage);
  if (index === -1) return { say: "Done." };
  const step = answer(lines, index);
  if (!lines.includes(TOOL_RESULT, index)) return step;
  // A final text that repeats an answer is not sent again.
  return { say: "isAnswer" in step ? (step.args["text"] ?? "") : "Done." };
}

function textBelow(lines: readonly string[], index: number): string {
  const [labelled, ...below] = [...lines.slice(index + 2), ""];
  const [, onlyLine] = /^\w+: (.*)/.exec(labelled) ?? [];
  if (onlyLine !== undefined) return onlyLine;
  const quoted = below.slice(
    0,
    below.findIndex((line) => !line.startsWith(">")),
  );
  return quoted.map((line) => line.slice(2)).join("\n");
}

function answer(lines: readonly string[], index: number): Step {
  const [, from] = TITLE.exec(lines[index] ?? "") ?? [];
  const body = textBelow(lines, index);
  // A blank line separates the heading from the message's fields.
  const blank = lines.lastIndexOf("", index);
  const schemaLine = lines.slice(blank, index).find((line) => line.startsWith("schema: "));
  if (schemaLine !== undefined) {
    const fields = [...schemaLine.matchAll(/"(\w+)" \(([a-z ]+)/g)];
    const value = Object.fromEntries(fields.map(([, field, type]) => [field, SAMPLES[type.trim()]]));
    return { tool: "cotal_answer", args: { value: JSON.stringify(value) } };
  }
  if (body === "recall")
    return {
      say: lines.flatMap((line, at) => (isMessage(line) ? textBelow(lines, at) : [])).join("; "),
    };
  const command = /^shell (.+)/.exec(body)?.[1];
  if (command !== undefined) return { tool: "run_shell_command", args: { command } };
  const [, to, question] = /^ask (\w+) (.+)/.exec(body) ?? [];
  if (to !== undefined) return { tool: "cotal_dm", args: { to, text: question } };
  const requester = /goes to (\S+):$/.exec(lines[blank - 1] ?? "")?.[1];
  const say = requester === undefined ? body.toUpperCase() : `${from} says ${body}`;
  return /by tool$/i.test(body)
    ? { tool: "cotal_dm", args: { to: requester ?? from, text: say }, isAnswer: true }
    : { say };
}

function nextStep(request: ModelRequest): Step {
  const step = decide(linesOf(request));
  if ("say" in step) return step;
  const tools = (request.tools ?? []).flatMap((tool) => tool.functionDeclarations ?? tool.function ?? []);
  const found = tools.find(({ name }) => name.endsWith(step.tool));
  return found === undefined ? { say: `${step.tool} is missing.` } : { ...step, tool: found.name };
}

function geminiResponse(step: Step): object {
  const part = "say" in step ? { text: step.say } : { functionCall: { name: step.tool, args: step.args } };
  return {
    candidates: [{ content: { role: "model", parts: [part] }, finishReason: "STOP" }],
    usageMetadata: { promptTokenCount: 10, candidatesTokenCount: 5, totalTokenCount: TOKENS_PER_REQUEST },
  };
}

function openAiResponse(step: Step, field: "delta" | "message"): object {
  const id = crypto.randomUUID();
  const message =
    "say" in step
      ? { content: step.say }
      : {
          tool_calls: [
            { index: 0, id, type: "function", function: { name: step.tool, arguments: JSON.stringify(step.args) } },
          ],
        };
  return {
    id,
    created: 1,
    model: "scripted",
    choices: [
      { index: 0, [field]: { role: "assistant", ...message }, finish_reason: "say" in step ? "stop" : "tool_calls" },
    ],
    usage: { prompt_tokens: 10, completion_tokens: 5, total_tokens: TOKENS_PER_REQUEST },
  };
}

function respond(url: string, request: ModelRequest): { type: string; body: string } {
  if (url.includes("countTokens")) return { type: "application/json", body: '{"totalTokens":10}' };
  const isGemini = request.contents !== undefined;
  const streams = request.stream ?? url.includes("stream");
  const step = nextStep(request);
  const json = JSON.stringify(isGemini ? geminiResponse(step) : openAiResponse(step, streams ? "delta" : "message"));
  if (!streams) return { type: "application/json", body: json };
  return { type: "text/event-stream", body: `data: ${json}\n\n${isGemini ? "" : "data: [DONE]\n\n"}` };
}

export async function startTeamModel(port = 0): Promise<{ readonly url: string; readonly close: () => void }> {
  // A request that is sent just as an idle connection closes would fail.
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    text(request).then(
      (raw) => {
        const { type, body } = respond(request.url ?? "", JSON.parse(raw || "{}") as ModelRequest);
        response.writeHead(200, { "content-type": type }).end(body);
      },
      () => response.destroy(),
    );
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => server.close().closeAllConnections(),
  };
}

/** The manager's environment that points Gemini CLI and Qwen Code at the model. */
export function modelEnvironment(url: string): Record<string, string> {
  return {
    GEMINI_API_KEY: "unused",
    GEMINI_MODEL: "gemini-2.5-flash",
    GEMINI_CLI_TRUST_WORKSPACE: "true",
    GOOGLE_GEMINI_BASE_URL: url,
    OPENAI_API_KEY: "unused",
    OPENAI_BASE_URL: `${url}/v1`,
    OPENAI_MODEL: "scripted",
  };
}

if (import.meta.main) await startTeamModel(Number(process.argv[2]));
