// Arguments: server, and optionally the credential files of the host and the caller.
// The first attempt kills this process. When the program runs again, it prints the same goal's result.
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "cotal";
import { defineAction, defineCluster, handlersOf, hostEndpoint, z } from "cotal/endpoint";
import { signedIn } from "cotal/signed-in";

const [server, hostFile, callerFile] = process.argv.slice(2);
const login = (file) => ({
  servers: [server],
  credentials: file ? { kind: "static", file: String(file) } : signedIn({ actor: "builder" }),
});
const endpoint = "com.example.builder";
const cluster = defineCluster({
  urn: `${endpoint}.v1`,
  revision: 1,
  commands: [defineAction({ name: "build", output: z.string() })],
});
const handlers = handlersOf(cluster, {
  build: async (_, { progress }) => {
    await progress("started");
    if (existsSync("killed")) return "built";
    writeFileSync("killed", "");
    process.kill(process.pid, "SIGKILL");
  },
});

// Several of the waits below have no limit. This says which one hung, before the test's own timeout ends it.
const trace = ["hosting"];
setTimeout(() => {
  console.error("Stuck:", trace, process.getActiveResourcesInfo());
  process.exit(1);
}, 100_000).unref();
const onTrouble = ({ message }) => trace.push(message);
const host = await hostEndpoint(login(hostFile), { endpoint, clusters: [cluster], handlers, onTrouble });

// A static caller can be minted only once the endpoint has registered.
if (hostFile === undefined || callerFile !== undefined) {
  const session = await connect(login(callerFile));
  const goal = await session.submit(endpoint, "build", undefined, { id: "one", deadlineMs: 60_000 });
  trace.push("submitted");
  const onStatus = ({ state }) => trace.push(state);
  for await (const { data } of goal.events({ onStatus })) console.log(data);
  console.log(await goal.result());
  rmSync("killed");
  await session.close();
}
trace.push("draining");
await host.drain();
trace.push("drained");
