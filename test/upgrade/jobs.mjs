// An endpoint with one call and one action, for this checkout's SDK or that of a release.
import { defineAction, defineCluster, hostEndpoint, z } from "cotal/endpoint";
import { signedIn } from "cotal/signed-in";

const commands = [
  { name: "ping", class: "ephemeral", effect: "read", output: z.string() },
  defineAction({ name: "build", output: z.string() }),
];
const host = await hostEndpoint(
  { servers: [process.argv[2]], credentials: signedIn({ actor: "jobs" }) },
  {
    endpoint: "com.example.jobs",
    clusters: [defineCluster({ urn: "com.example.jobs.v1", revision: 1, commands })],
    handlers: { ping: async () => "pong", build: async () => "built" },
  },
);
process.once("SIGINT", () => void host.drain());
console.log("ready");
