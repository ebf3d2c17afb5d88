/** The lead asks two peers about a ticket, looks its order up, and drafts the reply. */
import { CotalError, ErrorCode, connect, managedAgent } from "cotal";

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

session.onRequest(
  async ({ text, ask }) => {
    const [triage, policy] = await Promise.all([ask({ role: "triage" }, text), ask({ role: "policy" }, text)]);
    if (triage.state === "needs-input") return { text: triage.text };
    if (triage.state !== "answered" || policy.state !== "answered") throw new Error("a peer gave no answer");

    const { order, wantsRefund } = triage.value as Triage;
    const status = await statusOf(order);
    if (status === undefined) return { text: `There is no order ${order}.` };
    return { text: `Order ${order} is ${status}. ${policy.text}`, value: { order, wantsRefund, policy: policy.text } };
  },
  { concurrency: 16 },
);

process.once("SIGTERM", () => void session.drain());
const error = await session.closed;
if (error !== undefined) throw error;
