/**
 * One process of Restate's side of `ticket`. Its role is `support`, a keyed object, or one of the two services that it
 * calls. Arguments: install folder, role and port.
 */
import { createServer } from "node:http2";
import { createRequire } from "node:module";
import { join } from "node:path";
import { ANSWER, FACT, PEERS, PEER_QUESTION } from "./texts.ts";

/** The parts of Restate's SDK that are used here. */
type Sdk = Record<"service" | "object" | "createEndpointHandler", (definition: object) => () => void> & {
  RestatePromise: { all: (calls: Promise<string>[]) => Promise<string[]> };
};
type Context = {
  serviceClient: (service: { name: string }) => { ask: (text: string) => Promise<string> };
  set: (name: string, value: unknown) => void;
};

const [folder = "", role, port] = process.argv.slice(2);
const restate = createRequire(join(folder, "package.json"))("@restatedev/restate-sdk") as Sdk;

async function ticket(ctx: Context, text: string): Promise<string> {
  const facts = await restate.RestatePromise.all(PEERS.map((name) => ctx.serviceClient({ name }).ask(PEER_QUESTION)));
  const answer = facts.every((fact) => fact === FACT) ? ANSWER : "A peer has failed";
  ctx.set("conversation", [text, answer]);
  return answer;
}

const service =
  role === "support"
    ? restate.object({ name: role, handlers: { ticket } })
    : restate.service({ name: role, handlers: { ask: async () => FACT } });
createServer(restate.createEndpointHandler({ services: [service], logger: () => undefined })).listen(
  Number(port),
  "127.0.0.1",
);
process.on("disconnect", () => process.exit(0));
