/** The service that Cotal's runs call, in a process of its own. */
import { signedIn } from "../../../cli/signed-in.ts";
import { defineCluster, handlersOf, hostEndpoint, z } from "../../../shared/sdk/endpoint/index.ts";
import { answerParent } from "../child.ts";
import { RESULT } from "./engine.ts";

const [server = "", state = "", endpoint = ""] = process.argv.slice(2);
const arrivals: number[] = [];

const cluster = defineCluster({
  urn: `${endpoint}.v1`,
  revision: 1,
  commands: [
    { name: "work", class: "ephemeral", effect: "write", input: z.object({ i: z.int() }), output: z.string() },
  ],
});
const handlers = handlersOf(cluster, {
  work: async () => {
    arrivals.push(performance.now());
    return RESULT;
  },
});
const serving = hostEndpoint(
  { servers: [server], credentials: signedIn({ actor: "steps", state }) },
  { endpoint, clusters: [cluster], handlers },
);
answerParent(() => serving.then(() => arrivals.splice(0)));
