/** The everyday clients of a fault test, and its Git server. Like `../client/main.ts`, it takes jobs and prints a history. */
import { join } from "node:path";
import { pause } from "../../../../shared/core/async/wait.ts";
import { answerParent } from "../../../bench/support/child.ts";
import { serveGit } from "../../../support/changes/git-server.ts";
import type { Job } from "../client/main.ts";
import { log, record, root, state } from "../client/process.ts";
import { type Work, performOnce, readBackWork } from "../client/work.ts";
import { echoAgent, mcp, tail } from "../everyday/messages.ts";
import { startOrders } from "../everyday/orders.ts";
import type { Request, User } from "../everyday/user.ts";
import { caller, ownService, schedule } from "../everyday/work.ts";
import type { WorkKind } from "../history.ts";
import { LAPTOP, SERVERS, addressOf, brokerUrl, machinesExcept } from "../topology.ts";
import { crashingAgents, tasks } from "./agents.ts";
import { GIT_PORT, projectDirectory } from "./project.ts";

const BETWEEN_REQUESTS_MS = 15_000;

const user = {
  servers: SERVERS,
  state,
  project: join(root, LAPTOP),
  directory: join(root, LAPTOP),
  env: {},
  fail: (message) => {
    log("everyday client", message);
    record({ type: "exited", process: "client" });
  },
  onDisconnect: (actor) => log("disconnected", actor),
  // The test ends every process of this machine.
  defer: () => undefined,
} satisfies User;

const stopping = new AbortController();
let workload: Work[] = [];
let isWorking = false;

/** The full stop keeps one id from being the start of another. */
const workOf = (kind: WorkKind, request: Request): Work => ({
  kind,
  perform: async (id) => {
    await request(`${id}.`);
  },
});

async function startClients(): Promise<Work[]> {
  const orders = await startOrders(user);
  return [
    workOf("echo", await echoAgent(user)),
    workOf("tail", await tail(user)),
    workOf("mcp", await mcp(user)),
    workOf("call", await caller(user, orders)),
    workOf("service", await ownService(user)),
    workOf("schedule", await schedule(user)),
    ...(await crashingAgents(user)),
    await tasks(user),
  ];
}

async function repeat(work: Work): Promise<void> {
  while (!stopping.signal.aborted) {
    await performOnce(work);
    await pause(BETWEEN_REQUESTS_MS, stopping.signal);
  }
}

answerParent(async (job: Job) => {
  if (job.name === "connect") workload = await startClients();
  if (job.name === "start-work" && !isWorking) {
    isWorking = true;
    for (const work of workload) void repeat(work);
  }
  if (job.name === "avoid-broker") user.servers = machinesExcept(job.machine).map(brokerUrl);
  if (job.name === "stop-work") stopping.abort();
  if (job.name === "read-back") await readBackWork(workload, job.items);
});
await serveGit(projectDirectory(root), addressOf(LAPTOP), GIT_PORT);
