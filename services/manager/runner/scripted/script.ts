/** What the scripted agent does in place of a language model. It runs no command, and writes files only for `cotal do`. */
import type { AnswerJsonSchema } from "../../../../shared/requests/contract/answer-schema.ts";
import { sampleAnswer } from "../../../../shared/requests/contract/sample-answer.ts";
import { type Edit, appendLine, dictatedEdits } from "./edits.ts";
import { followInstructions } from "./instructions.ts";
import type { CallTool } from "./json-rpc.ts";
import { HAS_DECLARED_PEERS, askPeers, giveUp } from "./peers.ts";

/** The message that a turn is for, from a JSON line in the prompt. `name` is its sender's name. */
export type Line = {
  readonly kind: string;
  readonly name?: string;
  readonly text?: string;
  /** In a reply: how the request to the peer has ended. */
  readonly state?: string;
  /** The type of each field, if a structured answer is required. */
  readonly schema?: Record<string, string>;
  readonly jsonSchema?: AnswerJsonSchema;
};

export type EditOutcome = "edited" | "denied" | "no-match";

export type Abilities = {
  readonly name: string;
  /** Those of its persona. */
  readonly instructions?: string;
  readonly callTool: CallTool;
  readonly askPermission: (title: string, command: string) => Promise<boolean>;
  /** Present under `cotal do`. Asks for permission to edit a file, and edits it if that is allowed. */
  readonly edit?: ((edit: Edit) => Promise<EditOutcome>) | undefined;
  readonly sleep: (ms: number) => Promise<void>;
};

const EDITED_FILE = "SCRIPTED.md";
const HELP = 'Try "ask NAME QUESTION", "post CHANNEL TEXT", "work 10" or "run npm test".';
const SAMPLE_PLAN = [
  { id: "first", text: "Note the first half of the goal", check: `${EDITED_FILE} mentions it`, after: [] },
  { id: "second", text: "Note the second half of the goal", check: `${EDITED_FILE} mentions it`, after: ["first"] },
];
/** A line such as "Always use tabs." */
const RULE_IN_NOTE = /^(?:Always|Never) .+/m;
const MAX_WORK_SECONDS = 3600;

const COMMANDS: readonly (readonly [RegExp, (agent: Abilities, ...words: string[]) => Promise<string>])[] = [
  [
    /^ask (?:the )?@?([\w.-]+)[:,]? (?:to )?(.+)/is,
    async ({ callTool }, to, text) => {
      if (HAS_DECLARED_PEERS) return askPeers(callTool, [to], text);
      const sent = await callTool("cotal_dm", { to, text });
      return sent.ok
        ? `I asked ${to} and will pass on the answer.`
        : giveUp(callTool, `I could not ask ${to}: ${sent.text}`);
    },
  ],
  [
    /^post (\S+) (.+)/is,
    async ({ callTool }, channel, text) => {
      const sent = await callTool("cotal_send", { channel, text });
      return sent.ok
        ? `I posted that in ${channel}.`
        : giveUp(callTool, `I could not post in ${channel}: ${sent.text}`);
    },
  ],
  [
    /^invoke (\S+) (\S+) ?(.*)/s,
    async ({ callTool }, endpoint, command, args) => {
      const result = await callTool("cotal_invoke", { endpoint, command, args });
      return result.ok ? result.text : giveUp(callTool, result.text);
    },
  ],
  [
    /^work (\d+(?:\.\d+)?)s?$/i,
    async ({ sleep }, seconds) => {
      await sleep(Math.min(Number(seconds), MAX_WORK_SECONDS) * 1000);
      return `I pretended to work for ${seconds} s.`;
    },
  ],
  [
    /^run (.+)/s,
    async ({ askPermission }, command) =>
      (await askPermission(`Run ${command}`, command))
        ? `That was approved. A real agent would now run ${command}.`
        : `That was denied, so I will not run ${command}.`,
  ],
  [
    /^choose (.+) or (.+)/,
    async ({ callTool }, ...choices) => (await callTool("cotal_ask_user", { question: "Which one?", choices })).text,
  ],
  [
    /^yield (blocked|handoff) ?(\w*)$/,
    async ({ callTool }, status, to) => (await callTool("cotal_yield", { status, to })).text,
  ],
];

/** Returns the turn's final text. If `isReply`, the line answers a message from this agent, and is only quoted. */
export async function respond(agent: Abilities, line: Line, isReply: boolean): Promise<string> {
  const text = (line.text ?? "").replace(/^(?:@\w+[:,]? |\[scripted\] )/, "").trim();
  if (isReply) {
    const quoted = `${line.name} says: ${text}`;
    return (line.state ?? "answered") === "answered" ? quoted : giveUp(agent.callTool, quoted);
  }
  if (line.kind === "denial" && agent.edit !== undefined) return `That was denied: ${text}`;
  if (line.schema !== undefined) {
    const fields = Object.entries(line.schema).map(([field, type]) => [
      field,
      answerForTask(field, text) ?? sampleValue(agent.name, type),
    ]);
    const sample = line.jsonSchema && sampleAnswer(line.jsonSchema, sampleText(agent.name));
    const value = JSON.stringify(sample ?? Object.fromEntries(fields));
    await agent.callTool("cotal_answer", { value });
    return `I answered ${value}`;
  }
  if (line.kind === "turn" && agent.edit !== undefined) return takeTask(agent, agent.edit, text);
  const reply = await followCommand(agent, text);
  if (reply !== undefined) return reply;
  if (line.kind === "turn") return `${agent.name} pretended to do this: ${text || "its turn"}`;
  const instructed = await followInstructions(agent.instructions ?? "", agent.callTool, text);
  if (instructed !== undefined) return instructed;
  const greeting = `Hello, I am ${agent.name}, an example agent without a model. You said: "${text}".`;
  return line.name === "cli" ? `${greeting} ${HELP}` : greeting;
}

async function followCommand(agent: Abilities, text: string): Promise<string | undefined> {
  for (const [pattern, run] of COMMANDS) {
    const match = pattern.exec(text);
    if (match !== null) return run(agent, ...match.slice(1));
  }
  return undefined;
}

type Editor = NonNullable<Abilities["edit"]>;

async function takeTask(agent: Abilities, editor: Editor, prompt: string): Promise<string> {
  const edits = dictatedEdits(prompt);
  if (edits.length === 0) return recordTask(agent, editor, prompt);
  const reports = new Set<string>();
  for (const edit of edits) reports.add(describeEdit(edit, await editor(edit)));
  return [...reports].join(" ");
}

function describeEdit({ file }: Edit, outcome: EditOutcome): string {
  if (outcome === "edited") return `I edited ${file} as dictated.`;
  if (outcome === "denied") return `I was not allowed to write ${file}.`;
  return `The text to replace is not in ${file} exactly once, so I did not replace it.`;
}

/** Makes a change that nobody can mistake for real work. The first line of the prompt is the task. */
async function recordTask(agent: Abilities, editor: Editor, prompt: string): Promise<string> {
  const [task = ""] = prompt.split("\n");
  const outcome = await editor(appendLine(EDITED_FILE, `The scripted agent noted this, but did not do it: ${task}`));
  const reply = (await followCommand(agent, task)) ?? "I have no model.";
  return `${reply} ${outcome === "edited" ? "I only noted the task in" : "I was not allowed to write"} ${EDITED_FILE}.`;
}

/** Fills the fields that `cotal do` asks for. */
function answerForTask(field: string, prompt: string): unknown {
  if (field === "commitMessage") return commitMessage(prompt);
  if (field === "lastingRule") return RULE_IN_NOTE.exec(prompt)?.[0] ?? "";
  return field === "tasks" && prompt.startsWith("Plan this goal: ") ? SAMPLE_PLAN : undefined;
}

/** Repeats the message that `cotal do` offers at the end of its request, after the subjects of earlier commits. */
const commitMessage = (prompt: string): string =>
  /^[^]*\n(\[scripted\] [^]*)/.exec(prompt)?.[1] ?? "[scripted] Note the task";

const sampleText = (name: string): string => `[scripted] Looks good to ${name}.`;

function sampleValue(name: string, type: string): unknown {
  return { string: sampleText(name), number: 1, boolean: true, array: [], record: {} }[type] ?? null;
}
