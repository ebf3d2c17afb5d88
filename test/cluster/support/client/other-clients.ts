/** Readers of direct messages that do not have today's SDK: nats.js alone, and the SDK of an earlier release. */
import { join } from "node:path";
import { jetstream } from "@nats-io/jetstream";
import { connect, jwtAuthenticator, tokenAuthenticator } from "@nats-io/transport-node";
import { inboxPrefix } from "../../../../shared/core/contract/broker-subjects.ts";
import { dmDurable, spaceNames } from "../../../../shared/core/contract/names.ts";
import { connId } from "../../../../shared/core/contract/principals.ts";
import { exchangeOnce } from "../../../../shared/local/sign-in/sign-in.ts";
import { SERVERS, SPACE, machinesExcept } from "../topology.ts";
import type { Application } from "./application.ts";
import { RELEASED_CHECKOUT, log, login, machine, otherClientsOn, record, state } from "./context.ts";
import type { Work } from "./work.ts";

const TOKEN_RENEWAL_MS = 120_000;

/** Starts this machine's readers, and returns the work that sends to those of one other machine. */
export async function otherClients({ session }: Application): Promise<Work[]> {
  if (RELEASED_CHECKOUT === undefined) return [];
  const [stock, released] = otherClientsOn(machine);
  await Promise.all([readWithNatsJs(stock), readWithRelease(released, RELEASED_CHECKOUT)]);
  const others = machinesExcept(machine);
  const next = others.find((other) => other > machine) ?? others[0];
  return otherClientsOn(next).map((actor) => ({
    kind: "dm",
    recipients: [next],
    perform: async (id, acknowledge) => {
      const sent = await session.dm(`${session.me.principal.owner}.${actor}`, id);
      acknowledge(id);
      return sent.id;
    },
  }));
}

/** It uses `onItem`, because in 0.6.0 a loop over the inbox throws after a few seconds of silence, as in an election. */
async function readWithRelease(actor: string, checkout: string): Promise<void> {
  const session = await (await import(join(checkout, "shared/sdk/index.ts"))).connect(login(actor));
  session.onItem(({ text, id, deliveries }) =>
    record({ type: "effect", id: text, key: id, attempt: deliveries, pid: process.pid }),
  );
}

async function readWithNatsJs(actor: string): Promise<void> {
  const signIn = () => exchangeOnce({ state, space: SPACE }, actor);
  let token = await signIn();
  const renew = async (): Promise<void> => void (token = await signIn());
  setInterval(() => void renew().catch((error: unknown) => log("nats.js", error)), TOKEN_RENEWAL_MS);
  const nonce = String(process.pid).padEnd(26, "n");
  const nc = await connect({
    // nats.js stays on a broker that is cut off from its peers, so it must not start on the one that the test cuts off.
    servers: SERVERS.toReversed(),
    noRandomize: true,
    authenticator: [jwtAuthenticator(() => token.sentinel), tokenAuthenticator(() => token.bearer)],
    name: connId(token.lifecycleUid, nonce),
    inboxPrefix: inboxPrefix(token.lifecycleUid, nonce),
    pingInterval: 3000,
    timeout: 5000,
    maxReconnectAttempts: -1,
    ignoreAuthErrorAbort: true,
  });
  const consumer = await jetstream(nc).consumers.get(spaceNames(SPACE).dm, dmDurable(token, token.lifecycleUid));
  // §4 requires a client to drop a message whose id it has seen.
  const seen = new Set<string>();
  await consumer.consume({
    expires: 5000,
    callback: (message) => {
      const { id, parts } = message.json<{ id: string; parts: { text: string }[] }>();
      if (!seen.has(id)) record({ type: "effect", id: parts[0].text, key: id, attempt: 1, pid: process.pid });
      seen.add(id);
      message.ack();
    },
  });
}
