// The workflow of one ticket. Its input is the customer's text, and its output is the reply.
const ORDERS = "com.example.orders";

async function resolve({ order, wantsRefund }) {
  const { status } = await cotal.call(ORDERS, "look-up", { order }, { name: "look-up" });
  if (!wantsRefund) return `Order ${order} is ${status}.`;

  const decision = await checkpoint("approval", `Refund order ${order}?`, { schema: { approved: "boolean" } });
  if (!decision.value.approved) return `We cannot refund order ${order}.`;
  const refund = await cotal.call(ORDERS, "refund", { order }, { name: "refund" });
  return `Order ${order} is ${refund.status}.`;
}

const schema = { order: "number", wantsRefund: "boolean" };
const triage = await cotal.request({ role: "triage" }, cotal.input, { name: "triage", schema, deadline: "5m" });
const facts = triage.state === "needs-input" ? triage.text : await resolve(triage.value);
const reply = await cotal.request({ role: "writer" }, facts, { name: "write", deadline: "5m" });
cotal.output(reply.text);
