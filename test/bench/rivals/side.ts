/** What the sides of `rivals` and `slow-disk` have in common: a clean environment, HTTP calls and the checks of a ticket. */
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { Agent, type IncomingMessage, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { repeatWork } from "../tickets/meter.ts";
import { TICKET } from "../tickets/texts.ts";
import { type Model, answerTo, newOrder } from "./model.ts";

export type Question = { readonly text: string; readonly conversation: string; readonly isStreamed: boolean };

export type Side = {
  readonly name: string;
  readonly model: Model;
  /** Returns the front agent's answer. That of a streamed call is put together from its pieces. */
  readonly ask: (question: Question) => Promise<string>;
  /** The names of all its processes, by id. */
  readonly processes: () => Map<number, string>;
};

const MODEL_CALLS = 4;

/** A new home directory, and the whole environment of the programs that run in it. */
export function newHome(cleanup: AsyncDisposableStack) {
  const home = mkdtempSync(join(tmpdir(), "side-"));
  cleanup.defer(() => rmSync(home, { recursive: true, force: true, maxRetries: 3 }));
  return { home, env: { PATH: process.env["PATH"], HOME: home, TMPDIR: home, LANG: "C.UTF-8" } };
}

/** Its idle connections close before those of any side's server do. */
const agent = new Agent({ keepAlive: true, timeout: 3000 });

/** Returns the reply's JSON, or that of each of its server-sent events. */
export async function post<Reply>(url: string, body: object, moreHeaders = {}): Promise<Reply[]> {
  const isForm = body instanceof URLSearchParams;
  const headers = { "content-type": `application/${isForm ? "x-www-form-urlencoded" : "json"}`, ...moreHeaders };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const sent = request(url, { method: "POST", agent, headers }, resolve).on("error", reject);
    sent.end(isForm ? body.toString() : JSON.stringify(body));
  });
  const reply = await text(response);
  if (response.statusCode !== 200) throw new Error(`${url} has answered ${response.statusCode}: ${reply}`);
  if (!response.headers["content-type"]?.startsWith("text/event-stream")) return [JSON.parse(reply)];
  return Array.from(reply.matchAll(/^data: ?(\{.*)$/gm), ([, data]) => JSON.parse(data));
}

/** Returns the ticket's order. Throws unless the answer has both specialists' facts about it. */
export async function ticket(side: Side, isStreamed = false, conversation: string = randomUUID()): Promise<string> {
  const order = newOrder();
  const answer = await side.ask({ text: `${order} ${TICKET}`, conversation, isStreamed });
  if (answer !== answerTo(order)) throw new Error(`${side.name} has answered: ${answer}`);
  return order;
}

/** Throws unless each ticket has called the model four times. */
export async function tickets(side: Side, count: number, atOnce: number, isStreamed = false): Promise<void> {
  const before = side.model.seen.calls;
  await repeatWork(count, () => ticket(side, isStreamed), atOnce);
  const calls = side.model.seen.calls - before;
  if (calls !== MODEL_CALLS * count) throw new Error(`${side.name} has made ${calls} model calls for ${count} tickets`);
}

export async function assertStoresConversation(side: Side, isStreamed: boolean): Promise<void> {
  const conversation = randomUUID();
  const order = await ticket(side, isStreamed, conversation);
  await ticket(side, isStreamed, conversation);
  if (!side.model.seen.lastPrompt.includes(answerTo(order)))
    throw new Error(`the prompt of a follow-up in ${side.name} lacks the first answer`);
}
