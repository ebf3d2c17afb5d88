/** The order service. A map stands in for its database. */
import { CotalError, ErrorCode, Outcome } from "cotal";
import { defineCluster, handlersOf, z } from "cotal/endpoint";

const Order = z.strictObject({ order: z.int() });
const Status = z.strictObject({ status: z.string() });

const CONTRACT = defineCluster({
  urn: "com.example.orders.v1",
  revision: 1,
  commands: [
    { name: "look-up", class: "ephemeral", effect: "read", input: Order, output: Status },
    { name: "refund", class: "ephemeral", effect: "write", input: Order, output: Status },
  ],
});

const statuses = new Map([
  [17, "on its way"],
  [18, "delivered"],
  [19, "delivered"],
]);

function statusOf(order: number): string {
  const status = statuses.get(order);
  if (status !== undefined) return status;
  throw new CotalError(ErrorCode.NotFound, `there is no order ${order}`, { outcome: Outcome.NotExecuted });
}

export const ORDERS = {
  endpoint: "com.example.orders",
  clusters: [CONTRACT],
  handlers: handlersOf(CONTRACT, {
    "look-up": async ({ order }) => ({ status: statusOf(order) }),
    refund: async ({ order }) => {
      if (statusOf(order) === "delivered") statuses.set(order, "refunded");
      return { status: statusOf(order) };
    },
  }),
};
