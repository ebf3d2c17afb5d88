/** The baseline of the `serving` benchmark: a Fastify route that verifies one signature and makes one append. */
import { createPublicKey, verify } from "node:crypto";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import Fastify from "fastify";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { answerParent } from "../support/child.ts";

answerParent(async ({ state, server, pem }: { state: string; server: string; pem: string }) => {
  const { nc } = await connectStoreObserver(state, server, "main");
  await (await jetstreamManager(nc)).streams.add({ name: "BARE", subjects: ["bare"] });
  const [js, key, app] = [jetstream(nc), createPublicKey(pem), Fastify()];
  app.post<{ Body: { send: string; signature: string } }>("/", async ({ body }) => {
    const bytes = Buffer.from(body.send, "hex");
    if (!verify(null, bytes, key, Buffer.from(body.signature, "hex"))) throw new Error("bad signature");
    return { stage: "completed", input: (await js.publish("bare", bytes)).seq };
  });
  return app.listen({ host: "127.0.0.1", port: 0 });
});
