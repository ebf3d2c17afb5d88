/** A Restate deployment with either the workflow or the service that it calls. Arguments: install folder, role, port. */
import { createServer } from "node:http2";
import { createRequire } from "node:module";
import { join } from "node:path";
import { answerParent } from "../child.ts";
import { RESULT } from "./engine.ts";

/** The parts of Restate's SDK that are used here. It is not a dependency, so its own types are not available. */
type Sdk = Record<"service" | "workflow" | "createEndpointHandler", (definition: object) => () => void>;
type Context = {
  run: (name: string, action: () => Promise<string>) => Promise<string>;
  serviceClient: (service: unknown) => { work: (args: object) => Promise<string> };
  awakeable: () => { id: string; promise: Promise<unknown> };
};

const [folder = "", role, port] = process.argv.slice(2);
const restate = createRequire(join(folder, "package.json"))("@restatedev/restate-sdk") as Sdk;
const arrivals: number[] = [];
let openStreams = 0;
let awakeable: string | false = false;

async function work(): Promise<string> {
  arrivals.push(performance.now());
  return RESULT;
}

const steps = restate.service({ name: "steps", handlers: { work } });
const flow = restate.workflow({
  name: "flow",
  // Suspends a waiting run after the same time as Cotal unloads one.
  options: { inactivityTimeout: 1000 },
  handlers: {
    run: async (ctx: Context, input: { steps: number; inProcess: boolean; suspend: boolean }) => {
      let bytes = 0;
      for (let i = 0; i < input.steps; i++) {
        bytes += (await (input.inProcess ? ctx.run("step", work) : ctx.serviceClient(steps).work({ i }))).length;
      }
      if (input.suspend) {
        const { id, promise } = ctx.awakeable();
        awakeable = id;
        await promise;
      }
      return bytes;
    },
  },
});

const handler = restate.createEndpointHandler({ services: [role === "flow" ? flow : steps], logger: () => undefined });
const server = createServer(handler).listen(Number(port), "127.0.0.1");
if (role === "flow") {
  server.on("stream", (stream) => {
    openStreams += 1;
    stream.once("close", () => (openStreams -= 1));
  });
}

// "suspended" returns the id that wakes the latest run, once the server has stopped invoking it.
answerParent(async ({ job }: { job: string }) =>
  job === "arrivals" ? arrivals.splice(0) : openStreams === 0 && awakeable,
);
