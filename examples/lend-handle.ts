/**
 * Alice lends Bob one command of an endpoint, and takes it back. Start `echo-endpoint.ts` first, then:
 *     cotal actor grant alice --capability com.example.echo
 *     node examples/lend-handle.ts
 */
import { connect } from "cotal";
import { signedIn } from "cotal/signed-in";
import { handlesOf, refusalReason } from "cotal/signing";

const [server = "nats://127.0.0.1:4222"] = process.argv.slice(2);
const alice = await connect({ servers: [server], credentials: signedIn({ actor: "alice" }) });
const bob = await connect({ servers: [server], credentials: signedIn({ actor: "bob" }) });

const handle = await handlesOf(alice).issue({
  to: "bob",
  grants: [{ endpoint: "com.example.echo", commands: ["say"] }],
  ttlMs: 15 * 60_000,
});

const lent = await handlesOf(bob).redeem(handle);
console.log((await lent.call("com.example.echo", "say", { text: "hello" })).data);

await handlesOf(alice).revoke(handle);
console.log("Redeeming it again:", await handlesOf(bob).redeem(handle).catch(refusalReason));

await Promise.all([alice.drain(), bob.drain()]);
