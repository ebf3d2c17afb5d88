/** A custom endpoint whose sessions behave well, flood their caller, or fail. */
import { CotalError, defineCluster, defineSession, handlersOf, z } from "../../../shared/sdk/endpoint/index.ts";

export const STREAMS = "com.example.streams";

const cluster = defineCluster({
  urn: `${STREAMS}.v1`,
  revision: 1,
  commands: [
    defineSession({ name: "echo" }),
    defineSession({ name: "count", input: z.strictObject({ to: z.int() }) }),
    defineSession({ name: "fail" }),
  ],
});

/** `counted.sent` is the last number that `count` has sent. */
export function sessionEndpoint(counted = { sent: 0 }) {
  const handlers = handlersOf(cluster, {
    echo: (_args, { accept, from }) =>
      accept(async (session) => {
        for await (const message of session) await session.send({ from, message });
      }),
    count: async ({ to }, { accept }) => {
      if (to < 0) throw new CotalError("bad-request", "cannot count down");
      return accept(async (session) => {
        for (let number = 1; number <= to; number += 1) {
          await session.send(number);
          counted.sent = number;
        }
      });
    },
    fail: (_args, { accept }) =>
      accept(async (session) => {
        await session.send("started");
        throw new Error("a private detail");
      }),
  });
  return { endpoint: STREAMS, clusters: [cluster], handlers };
}
