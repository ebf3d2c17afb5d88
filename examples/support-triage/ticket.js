// The workflow of one ticket. Its input is the customer's text, and its output is the reply.
async function refund({ order, policy }) {
  const decision = await checkpoint("approval", `Refund order ${order}?`);
  if (!decision.value.approved) return `We cannot refund order ${order}.`;
  const { status } = await cotal.call("com.example.orders", "refund", { order }, { name: "refund" });
  return `Order ${order} is ${status}. ${policy}`;
}

const lead = await cotal.request({ role: "lead" }, cotal.input, { name: "lead", deadline: "5m" });
cotal.output(lead.value?.wantsRefund ? await refund(lead.value) : lead.text);
