/** An agent in TypeScript. Two patterns stand in for a language model. */
import { connect, managedAgent } from "cotal";

const session = await connect(managedAgent());

session.onRequest(
  ({ text }) => {
    const [, order] = /\border #?(\d+)/i.exec(text) ?? [];
    if (order === undefined) return { state: "needs-input", text: "What is your order number?" };
    return { value: { order: Number(order), wantsRefund: /refund|money back/i.test(text) } };
  },
  { concurrency: 16 },
);

process.once("SIGTERM", () => void session.drain());
const error = await session.closed;
if (error !== undefined) throw error;
