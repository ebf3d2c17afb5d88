/** `interfaces`: the ticket of `rivals` as a follow-up, through each way to reach a team, in a short and a ten times longer conversation. */
import { randomUUID } from "node:crypto";
import { connect } from "../../../exports/source/client.ts";
import { signedIn } from "../../../exports/source/signed-in.ts";
import { type Report, benchLine } from "../support/line.ts";
import { timed } from "../support/rounds.ts";
import { repeatWork } from "../tickets/meter.ts";
import { TICKET } from "../tickets/texts.ts";
import { startCotal } from "./cotal.ts";
import { answerTo, newOrder } from "./model.ts";
import { post } from "./side.ts";

/** The tickets that a conversation has had before its measured ones. */
const [SHORT, LONG] = [8, 80];
const MEASURED = 5;

/** Starts a conversation. The result continues it, and returns what contains the answer. */
type Interface = () => (text: string) => Promise<string>;

async function startInterfaces(cleanup: AsyncDisposableStack): Promise<Record<string, Interface>> {
  const { cotal, ask, url, headers, state, port } = await startCotal(cleanup);
  const credentials = signedIn({ actor: "cli", state });
  const session = await connect({ servers: [`nats://127.0.0.1:${port}`], credentials, presence: false });
  cleanup.defer(session.close);
  const inThread =
    (send: (text: string, thread: string) => Promise<string>): Interface =>
    (thread = randomUUID()) =>
    (text) =>
      send(text, thread);
  return {
    sdk: inThread(
      async (text, thread) => (await (await session.request({ role: "support" }, text, { thread })).result()).text,
    ),
    cli: inThread((text, thread) => cotal("ask", "support", text, "--thread", thread, "--wait")),
    a2a: inThread((text, conversation) => ask({ text, conversation, isStreamed: false })),
    mcp: inThread(async (text, thread) => {
      const call = {
        jsonrpc: "2.0",
        id: 1,
        method: "tools/call",
        params: { name: "ask", arguments: { text, thread } },
      };
      return JSON.stringify(await post(`${url}/mcp`, call, { authorization: headers.authorization }));
    }),
    chat: () => {
      const messages: { role: string; content: string }[] = [];
      return async (content) => {
        messages.push({ role: "user", content });
        const body = { model: "support", messages };
        const [{ choices }] = await post<{ choices: { message: (typeof messages)[number] }[] }>(
          `${url}/v1/chat/completions`,
          body,
          headers,
        );
        messages.push({ role: "assistant", content: choices[0].message.content });
        return choices[0].message.content;
      };
    },
  };
}

/** Returns a function that adds one ticket to a conversation that has `length` of them. */
async function conversationOf(open: Interface, length: number): Promise<() => Promise<void>> {
  const send = open();
  const ticket = async (): Promise<void> => {
    const order = newOrder();
    const answer = await send(`${order} ${TICKET}`);
    if (!answer.includes(answerTo(order).trim())) throw new Error(`the team has answered: ${answer}`);
  };
  await repeatWork(length, ticket, 1);
  return ticket;
}

export async function interfaces(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const all = Object.entries(await startInterfaces(cleanup));
  const prepared = await Promise.all(
    all.map(async ([name, open]) => ({
      name,
      short: await conversationOf(open, SHORT),
      long: await conversationOf(open, LONG),
    })),
  );
  for (const { name, short, long } of prepared) {
    const pairs = await repeatWork(MEASURED, async () => [await timed(long), await timed(short)], 1);
    const about = { metric: `follow_up_${name}`, unit: "ms", note: `after ${LONG} tickets; bare: after ${SHORT}` };
    report(
      benchLine(
        "interfaces",
        about,
        pairs.map(([ms]) => ms),
        pairs.map(([, ms]) => ms),
      ),
      about,
    );
  }
}
