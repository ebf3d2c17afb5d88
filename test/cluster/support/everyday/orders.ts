/** An endpoint whose writes take 200 ms and are counted, so that a client can check that each ran exactly once. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Host, defineCluster, hostEndpoint, z } from "../../../../shared/sdk/endpoint/index.ts";
import { type User, cotal, loginOf } from "./user.ts";

export const ORDERS = "com.example.orders";
export type Orders = Awaited<ReturnType<typeof startOrders>>;

export async function startOrders(user: User) {
  await cotal(user, "endpoint", "assign", ORDERS, "--owner", "me");
  await cotal(user, "actor", "grant", "orders", "--capability", "serve");
  const writes = new Map<string, number>();
  const write = async (id: string): Promise<string> => {
    writes.set(id, (writes.get(id) ?? 0) + 1);
    await sleep(200);
    return id;
  };
  const names: string[] = [];
  const startRevision = async (): Promise<Host> => {
    names.push(names.length === 0 ? "place" : `place-${names.length + 1}`);
    const common = { class: "ephemeral", effect: "write", input: z.string(), output: z.string() } as const;
    const commands = names.map((name) => ({ name, ...common }));
    const host = await hostEndpoint(loginOf(user, "orders"), {
      endpoint: ORDERS,
      clusters: [defineCluster({ urn: `${ORDERS}.v1`, revision: names.length, commands })],
      handlers: Object.fromEntries(names.map((name) => [name, write])),
    });
    user.defer(host.drain);
    void host.closed.then((error) => error && user.fail(`${ORDERS} stopped: ${error.message}`));
    return host;
  };
  let current = { host: await startRevision(), command: names[0]! };
  return {
    writes,
    newestCommand: (): string => current.command,
    /** Starts a revision that adds a command, and stops the previous one after `whileBothRun`. */
    deploy: async (whileBothRun: () => Promise<void>): Promise<void> => {
      const previous = current;
      current = { host: await startRevision(), command: names.at(-1)! };
      await whileBothRun();
      await previous.host.drain();
    },
  };
}
