/**
 * One process of Restate's side. Its role is `flow` (the workflow), `steps` (a Restate service) or `http` (a plain HTTP
 * server). Arguments: install folder, role, port, and the HTTP server's port.
 */
import { Agent, createServer as createHttpServer, request } from "node:http";
import { createServer } from "node:http2";
import { createRequire } from "node:module";
import { join } from "node:path";
import { answerParent } from "../support/child.ts";
import { RESULT } from "./engine.ts";

/** The parts of Restate's SDK that are used here. It is not a dependency, so its own types are not available. */
type Sdk = Record<"service" | "workflow" | "createEndpointHandler", (definition: object) => () => void>;
type Context = {
  run: (name: string, action: () => Promise<string>) => Promise<string>;
  serviceClient: (service: unknown) => { work: (args: object) => Promise<string> };
  awakeable: () => { id: string; promise: Promise<unknown> };
};

export type StepKind = "service" | "inProcess" | "http";

const [folder = "", role, port, httpPort] = process.argv.slice(2);
const restate = createRequire(join(folder, "package.json"))("@restatedev/restate-sdk") as Sdk;
const arrivals: number[] = [];
let openStreams = 0;
let awakeable: string | false = false;

async function work(): Promise<string> {
  arrivals.push(performance.now());
  return RESULT;
}

const agent = new Agent({ keepAlive: true });
const workOverHttp = (args: object): Promise<string> =>
  new Promise((resolve, reject) => {
    request({ host: "127.0.0.1", port: httpPort, method: "POST", agent }, (response) => {
      let text = "";
      response.on("data", (chunk: Buffer) => (text += chunk.toString())).on("end", () => resolve(text));
    })
      .on("error", reject)
      .end(JSON.stringify(args));
  });

const steps = restate.service({ name: "steps", handlers: { work } });
const STEPS: Record<StepKind, (ctx: Context, i: number) => Promise<string>> = {
  service: (ctx, i) => ctx.serviceClient(steps).work({ i }),
  inProcess: (ctx) => ctx.run("step", work),
  http: (ctx, i) => ctx.run("step", () => workOverHttp({ i })),
};
const flow = restate.workflow({
  name: "flow",
  // Suspends a waiting run after the same time as Cotal unloads one.
  options: { inactivityTimeout: 1000 },
  handlers: {
    run: async (ctx: Context, input: { steps: number; kind: StepKind; suspend: boolean }) => {
      let bytes = 0;
      for (let i = 0; i < input.steps; i++) bytes += (await STEPS[input.kind](ctx, i)).length;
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
if (role === "http") {
  // Idle connections stay open between rounds, so that no request meets one that is closing.
  createHttpServer({ keepAliveTimeout: 0 }, (incoming, response) => {
    incoming.resume().on("end", () => void work().then((result) => response.end(result)));
  }).listen(Number(port), "127.0.0.1");
} else {
  createServer(handler)
    .listen(Number(port), "127.0.0.1")
    .on("stream", (stream) => {
      openStreams += 1;
      stream.once("close", () => (openStreams -= 1));
    });
}

// "suspended" returns the id that wakes the latest run, once the server has stopped invoking it.
answerParent(async ({ job }: { job: string }) =>
  job === "arrivals" ? arrivals.splice(0) : openStreams === 0 && awakeable,
);
