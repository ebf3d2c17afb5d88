/** A space with a service that says whom each call is for. */
import { signedIn } from "../../../shared/local/signed-in.ts";
import { defineAction, defineCluster, handlersOf, hostEndpoint, z } from "../../../shared/sdk/endpoint/index.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";

export const IT = "com.example.it";
export const UNCONFIRMED = { code: "failed-precondition", outcome: "not-executed" };

const shapes = {
  input: z.object({}),
  output: z.object({ id: z.string(), name: z.string().optional(), thread: z.string().optional() }),
};
const cluster = defineCluster({
  urn: `${IT}.v1`,
  revision: 1,
  commands: [
    { name: "whoami", class: "ephemeral", effect: "read", ...shapes },
    { name: "ping", class: "ephemeral", effect: "read", input: z.object({}), output: z.string() },
    defineAction({ name: "reset", ...shapes }),
  ],
});

export type RequesterSpace = Awaited<ReturnType<typeof startRequesterSpace>>;

export async function startRequesterSpace(...daemons: string[]) {
  const space = await startManagedSpace({}, undefined, daemons);
  const loginOf = (actor: string) => signedIn({ actor, state: space.state });
  await space.json("endpoint", "assign", IT, "--owner", "me");
  await space.json("actor", "grant", "it", "--capability", "serve");
  await space.json("actor", "grant", "cli", "--add", "--capability", IT);
  /** The action `reset` waits for this before it asks for its requester. */
  const gate = { opened: Promise.resolve() as Promise<unknown> };
  const handlers = handlersOf(cluster, {
    whoami: (_, { requester }) => requester(),
    ping: async () => "pong",
    reset: (_, { requester }) => gate.opened.then(requester),
  });
  const host = await hostEndpoint(
    { servers: [space.url], credentials: loginOf("it") },
    { endpoint: IT, clusters: [cluster], handlers, onTrouble: () => undefined },
  );
  space.defer(host.drain);
  const member = async (actor: string, role?: string): Promise<Session> => {
    const flags = role === undefined ? [] : ["--role", role];
    await space.json("actor", "grant", actor, "--capability", `${IT},run,spawn`, ...flags);
    return space.sessions.own({ credentials: loginOf(actor), ...(role && { role }) });
  };
  return { space, gate, member };
}

export const whoami = async ({ endpoints }: Session, madeFor?: unknown): Promise<unknown> =>
  (await endpoints.call(IT, "whoami", {}, { madeFor })).data;
