/** The lead asks two peers about a ticket, looks its order up, and drafts the reply or has a model write it. */
import { CotalError, ErrorCode, type ActiveRequest, connect, managedAgent } from "cotal";

type Triage = { readonly order: number; readonly wantsRefund: boolean };

const session = await connect(managedAgent());

async function statusOf(order: number): Promise<string | undefined> {
  try {
    const { data } = await session.endpoints.call("com.example.orders", "look-up", { order });
    return (data as { status: string }).status;
  } catch (error) {
    if (error instanceof CotalError && error.code === ErrorCode.NotFound) return undefined;
    throw error;
  }
}

/** Without an agent that has the role `writer`, the facts themselves are the reply. See model.yaml. */
async function writeReply({ text, ask }: ActiveRequest, facts: string): Promise<string> {
  const hasWriter = (await session.roster()).some(({ role, live }) => live && role === "writer");
  if (!hasWriter) return facts;
  const reply = await ask({ role: "writer" }, `${facts}\n\nThe customer writes: ${text}`);
  if (reply.state !== "answered") throw new Error(`the writer gave no answer: ${reply.text}`);
  return reply.text;
}

session.onRequest(
  async (request) => {
    const { text, ask } = request;
    const [triage, policy] = await Promise.all([ask({ role: "triage" }, text), ask({ role: "policy" }, text)]);
    if (triage.state === "needs-input") return { text: triage.text };
    if (triage.state !== "answered" || policy.state !== "answered") throw new Error("a peer gave no answer");

    const { order, wantsRefund } = triage.value as Triage;
    const status = await statusOf(order);
    if (status === undefined) return { text: `There is no order ${order}.` };
    const facts = `Order ${order} is ${status}. ${policy.text}`;
    // The workflow writes the reply about a refund, once a person has decided.
    return {
      text: wantsRefund ? facts : await writeReply(request, facts),
      value: { order, wantsRefund, policy: policy.text },
    };
  },
  { concurrency: 16 },
);

process.once("SIGTERM", () => void session.drain());
const error = await session.closed;
if (error !== undefined) throw error;
