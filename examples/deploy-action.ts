/** An action and its caller. Kill this program at any point and run it again. Setup: docs/services/actions.md. */
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "cotal";
import { defineAction, defineCluster, handlersOf, hostEndpoint, z } from "cotal/endpoint";
import { signedIn } from "cotal/signed-in";

const [endpoint, servers] = ["com.example.deploy", [process.argv[2] ?? "nats://127.0.0.1:4222"]];
const deploy = defineAction({ name: "deploy", input: z.object({ version: z.string() }), output: z.string() });
const cluster = defineCluster({ urn: "com.example.deploy.v1", revision: 1, commands: [deploy] });

const handlers = handlersOf(cluster, {
  deploy: async ({ version }, { progress, checkpoint, signal }) => {
    await progress(`building ${version}`);
    await sleep(500, undefined, { signal });
    await progress("built; waiting for cotal goal resume");
    await checkpoint("release", { prompt: `Release ${version}?`, timeoutMs: 3_600_000 });
    return `released ${version}`;
  },
});
const login = { servers, credentials: signedIn({ actor: "deployer" }) };
const host = await hostEndpoint(login, { endpoint, clusters: [cluster], handlers });
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => void host.drain().then(() => process.exit()));

// The caller is usually another program. With the same id, it gets the same goal.
const session = await connect(login);
const goal = await session.submit(endpoint, "deploy", { version: "1.2" }, { id: "v12" });
for await (const event of goal.events()) console.log(event.data);
console.log(await goal.result());
await session.close();
