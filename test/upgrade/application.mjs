// A user's program, written for the second release. It hosts an action and the application of the service `jobs`.
// Arguments: server, the service's origin, and a label that shows in each result which process produced it.
import { defineAction, defineCluster, handlersOf, hostEndpoint, z } from "cotal/endpoint";
import { servingApplication } from "cotal/serving";
import { signedIn } from "cotal/signed-in";

const [server, origin, label] = process.argv.slice(2);
const login = { servers: [String(server)], credentials: signedIn({ actor: "application" }) };

const input = z.object({ version: z.string(), ask: z.boolean() });
const cluster = defineCluster({
  urn: "com.example.deploy.v1",
  revision: 1,
  commands: [defineAction({ name: "deploy", input, output: z.string() })],
});
const handlers = handlersOf(cluster, {
  deploy: async ({ version, ask }, { checkpoint }) => {
    if (ask) await checkpoint("release", { prompt: `Release ${version}?`, timeoutMs: 3_600_000 });
    return `${label} released ${version}`;
  },
});
const jobs = servingApplication({
  service: "jobs",
  origin: String(origin),
  handle: ({ payload }) => {
    if (label === "old" && String(payload) === "later") throw new Error("not before the upgrade");
    return `${label} did ${String(payload)}`;
  },
});
const hosts = [
  await hostEndpoint(login, { endpoint: "com.example.deploy", clusters: [cluster], handlers }),
  await hostEndpoint(login, { endpoint: "com.example.jobs", ...jobs }),
];
process.once("SIGINT", () => void Promise.all(hosts.map((host) => host.drain())).then(() => process.exit()));
console.log("ready");
