/**
 * Writes messages for a prompt. The runner holds each as JSON lines, which a program gets unchanged. A model gets the
 * fields that it needs, the sender, and then the text:
 *
 *     schema: a JSON object with the field "urgent" (true or false)
 *     Please answer this request from alice.
 *
 *     Question: Is this urgent?
 *
 * Invariant: outside its text, whatever a sender has chosen is one plain word or a JSON value, and never starts a line.
 */
import { basename } from "node:path";
import type { PromptFormat } from "../../../../shared/agents/files/persona.ts";
import { addressLabel } from "../../../../shared/identity/contract/people.ts";
import { jsonLine } from "../../../../shared/mcp/format.ts";
import type { AnswerForm } from "../../../../shared/requests/contract/answer-schema.ts";
import { requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import { QUESTION_LABEL, escapeAsJson, quote } from "./quote.ts";
import { describeAnswer, describeLastAttempt } from "./schema-text.ts";

/** Who reads the prompt. `expands` is that of its preset. The actors of its `owner` are named without that owner. */
export type Reader = {
  readonly format: PromptFormat;
  readonly expands?: string | undefined;
  readonly owner?: string | undefined;
  /** Whether each thread has a conversation of its own. */
  readonly hasThreads?: boolean;
};

/** The JSON lines of one or more messages, below Cotal's words about them. */
export type Section = { readonly heading: string; readonly lines: readonly string[] };

type Message = AnswerForm & {
  readonly kind: string;
  readonly from?: string;
  readonly id?: string;
  readonly channel?: string;
  readonly text?: string;
  readonly lastAttempt?: string;
  readonly saveFilesIn?: string;
  readonly continues?: boolean;
  readonly [field: string]: unknown;
};

const NOUNS: Readonly<Record<string, string>> = {
  channel: "post",
  turn: "task",
  ask: "question",
  denial: "reason",
  notice: "notice",
};
const KINDS_WITH_CODE: readonly string[] = ["turn", "ask", "instructions"];
const ABOUT_ESCAPES = "In the next text, \\uXXXX stands for one character, as in JSON.";

export function writePrompt(sections: readonly Section[], reader: Reader): string {
  if (reader.format === "json") return sections.flatMap(({ heading, lines }) => [heading, ...lines]).join("\n");
  const paragraphs = sections.flatMap(({ heading, lines }) => [
    heading,
    ...messagesIn(lines).map((message) => writeMessage(message, reader)),
  ]);
  return paragraphs.filter((paragraph) => paragraph !== "").join("\n\n");
}

/** Joins the lines of each long message. */
function messagesIn(lines: readonly string[]): Message[] {
  const messages: Message[] = [];
  for (const line of lines) {
    const next = JSON.parse(line) as Message;
    const start = messages.at(-1)?.continues === true ? messages.pop() : undefined;
    const text = `${start?.text ?? ""}${next.text ?? ""}`;
    messages.push(start === undefined ? next : { ...start, text, continues: next.continues === true });
  }
  return messages;
}

function writeMessage(message: Message, reader: Reader): string {
  const fields = neededFields(message, reader).map(([name, value]) => `${name}: ${asJson(value, reader)}`);
  if (message.kind === "hung-call") return fields.join("\n");
  const kind = KINDS_WITH_CODE.includes(message.kind) ? "code" : "message";
  const { text, hasEscapes } = quote(labelOf(message), message.text ?? "", kind, reader.expands);
  const lines = [
    ...aboutFiles(message, reader),
    ...fields,
    ...aboutAnswer(message, reader),
    ...(hasEscapes ? [ABOUT_ESCAPES] : []),
    ...aboutSender(message, reader),
  ];
  return [...lines, text].join("\n");
}

/** The directory is in the working directory. Its whole path would be the longest thing in most prompts. */
const aboutFiles = ({ saveFilesIn }: Message, reader: Reader): string[] =>
  saveFilesIn === undefined ? [] : [`saveFilesIn: ${asJson(basename(saveFilesIn), reader)}`, ""];

function aboutAnswer({ schema, jsonSchema, lastAttempt }: Message, { expands = "" }: Reader): string[] {
  const hasSchema = schema !== undefined || jsonSchema !== undefined;
  return [
    ...(hasSchema ? [`schema: ${describeAnswer({ schema, jsonSchema }, expands)}`] : []),
    ...(lastAttempt === undefined ? [] : [describeLastAttempt(lastAttempt, expands)]),
  ];
}

/** A field is shown unless it is known to be of no use, so that a new one is not lost. */
function neededFields(message: Message, { owner, hasThreads }: Reader): [name: string, value: unknown][] {
  const { from = "", id = "", channel, name, thread } = message;
  const isPost = channel !== undefined;
  const address = addressLabel(from, owner);
  const isOfAnotherOwner = address === from;
  const isNeeded: Readonly<Record<string, boolean>> = {
    // Other lines have these.
    kind: false,
    from: false,
    channel: false,
    text: false,
    continues: false,
    schema: false,
    jsonSchema: false,
    lastAttempt: false,
    saveFilesIn: false,
    // These are of no use.
    run: false,
    role: false,
    sentAt: false,
    // A request without a thread has its own id there.
    thread: hasThreads !== true && thread !== (requestIdOf(id) ?? id),
    // Only the reply to a post can need `replyTo` and a mention.
    id: isPost,
    name: name !== address && (isPost || isOfAnotherOwner),
  };
  return Object.entries(message).filter(([field]) => isNeeded[field] ?? true);
}

function nounOf({ kind, replyTo, saveFilesIn }: Message): string {
  if (kind === "dm" && replyTo !== undefined) return "reply";
  // Only a tracked request has `saveFilesIn`, and only that can end with `cotal_ask_user` or `cotal_yield`.
  return NOUNS[kind] ?? (saveFilesIn === undefined ? "message" : "request");
}

function labelOf(message: Message): string {
  if (message.kind === "instructions") return "The repository's instructions";
  const noun = nounOf(message);
  const isQuestion = (noun === "request" || noun === "message") && message.text?.trimEnd().endsWith("?") === true;
  return isQuestion ? QUESTION_LABEL : noun.charAt(0).toUpperCase() + noun.slice(1);
}

function aboutSender(message: Message, reader: Reader): string[] {
  const { kind, from, channel } = message;
  if (from === undefined || kind === "notice") return [];
  const [noun, sender] = [nounOf(message), asWord(addressLabel(from, reader.owner), reader)];
  // A small model repeats a line that only names the sender, instead of answering.
  if (noun === "request") return [`Please answer this request from ${sender}.`, ""];
  const place = channel === undefined ? "" : `, in #${asWord(channel, reader)}`;
  return [`The next ${noun} is from ${sender}${place}.`, ""];
}

const asWord = (text: string, reader: Reader): string => (/^[\w.-]+$/.test(text) ? text : asJson(text, reader));

const asJson = (value: unknown, { expands = "" }: Reader): string =>
  jsonLine(value).replace(new RegExp(`[@${expands}]`, "g"), escapeAsJson);
