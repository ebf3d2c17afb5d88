/** Runs one benchmark. `main.ts` starts and supervises it. */
import { ensureBroker } from "../../launcher/broker/install.ts";
import { actions } from "./actions/actions.ts";
import { answers } from "./answers/answers.ts";
import { availability } from "./space/availability.ts";
import { call } from "./call/call.ts";
import { callout } from "./identity/callout.ts";
import { cli } from "./space/cli.ts";
import { clientImport } from "./space/client-import.ts";
import { clusterActors } from "./cluster/actors.ts";
import { clusterRate } from "./cluster/deliveries.ts";
import { clusterNeighbour } from "./cluster/neighbour.ts";
import { clusterIdle, clusterOnline } from "./cluster/online.ts";
import { clusterSpaces } from "./cluster/spaces.ts";
import { clusterWorkflow } from "./cluster/workflows.ts";
import { consoleBench } from "./space/console.ts";
import { consoleHistory } from "./space/console-history.ts";
import { doTask } from "./changes/do.ts";
import { durable } from "./fanout/durable.ts";
import { ends } from "./identity/ends.ts";
import { fanout } from "./fanout/fanout.ts";
import { flood } from "./load/flood.ts";
import { largeDiff, largeRepository, manyTasks, smallTask } from "./changes/growth.ts";
import { idle } from "./space/idle.ts";
import { idleSpace } from "./space/idle-space.ts";
import { describeSetup, useInstallation } from "./support/installation.ts";
import { land } from "./changes/land.ts";
import { lines } from "./changes/lines.ts";
import { type Report, TABLE_HEAD, tableRow } from "./support/line.ts";
import { live } from "./live/live.ts";
import { load } from "./load/load.ts";
import { loadCapacity } from "./load/load-capacity.ts";
import { loadIdle } from "./load/load-idle.ts";
import { loadRecovery } from "./load/load-recovery.ts";
import { loadSlow } from "./load/load-slow.ts";
import { slowReader } from "./load/slow-reader.ts";
import { manager } from "./manager/manager.ts";
import { manySpaces } from "./space/many-spaces.ts";
import { modelPeers } from "./peers/model-peers.ts";
import { peers } from "./peers/peers.ts";
import { plan } from "./changes/plan.ts";
import { prepare } from "./changes/prepare.ts";
import { projects } from "./space/projects.ts";
import { recovery } from "./space/recovery.ts";
import { runList } from "./workflow/run-list.ts";
import { isFull, repeated, sized } from "./support/rounds.ts";
import { a2a } from "./manager/a2a.ts";
import { killed } from "./manager/killed.ts";
import { modelAgents } from "./manager/model-agents.ts";
import { requests } from "./manager/requests.ts";
import { requestRate } from "./requests/rate.ts";
import { serviceCall } from "./call/service-call.ts";
import { serving } from "./serving/serving.ts";
import { files } from "./space/files.ts";
import { storage, storageHeap, storageRun } from "./space/storage.ts";
import { history } from "./tickets/history.ts";
import { interfaces } from "./rivals/interfaces.ts";
import { rivals } from "./rivals/rivals.ts";
import { slowDisk } from "./rivals/slow-disk.ts";
import { ticketSizes } from "./tickets/sizes.ts";
import { sync } from "./tickets/sync.ts";
import { ticket } from "./tickets/ticket.ts";
import { workflowMemory, workflowReplay } from "./workflow/scale.ts";
import { workflowStall } from "./workflow/stall.ts";
import { workflowWaiting } from "./workflow/waiting.ts";
import { workflow } from "./workflow/workflow.ts";
import { pool } from "./pool/pool.ts";

type Benches = Readonly<Record<string, (report: Report) => Promise<void>>>;

/** These give the figures of docs/reference/performance.md, so they run the installed package. */
const INSTALLED: Benches = {
  do: doTask,
  "do-large": largeRepository,
  idle: idleSpace,
  cli,
  "client-import": clientImport,
  live,
  requests,
  "request-rate": requestRate,
  a2a,
  "model-agents": modelAgents,
  killed,
  ticket,
  rivals,
  interfaces,
  "slow-disk": slowDisk,
  sync,
  history,
  "console-history": consoleHistory,
  "service-call": serviceCall,
  callout,
  durable,
  load: async (report) => {
    await repeated(sized(1, 3), report, loadCapacity);
    if (isFull) await repeated(3, report, load);
  },
  "load-idle": loadIdle,
  workflow,
  cluster: clusterActors,
  "cluster-idle": clusterIdle,
  "cluster-online": clusterOnline,
  "cluster-spaces": clusterSpaces,
  "cluster-neighbour": clusterNeighbour,
};

/** These run the source, or a build of their own. */
const FROM_CHECKOUT: Benches = {
  "idle-daemons": idle,
  call,
  actions,
  pool,
  fanout,
  flood,
  ends,
  recovery,
  availability,
  "cluster-rate": clusterRate,
  "cluster-workflow": clusterWorkflow,
  "load-recovery": loadRecovery,
  "load-slow": (report) => repeated(sized(1, 3), report, (each) => loadSlow(each, "load-slow")),
  "load-copies": (report) => loadSlow(report, "load-copies"),
  "slow-reader": slowReader,
  manager,
  answers,
  peers,
  "model-peers": modelPeers,
  projects,
  "do-small": smallTask,
  "do-history": manyTasks,
  "do-diff": largeDiff,
  land,
  plan,
  prepare,
  lines,
  console: consoleBench,
  "workflow-replay": workflowReplay,
  "workflow-waiting": workflowWaiting,
  "workflow-memory": workflowMemory,
  "workflow-stall": workflowStall,
  serving,
  files,
  storage,
  "ticket-sizes": ticketSizes,
  "storage-run": storageRun,
  "storage-heap": storageHeap,
  spaces: manySpaces,
  "run-list": runList,
};

const BENCHES = { ...INSTALLED, ...FROM_CHECKOUT };
const USAGE = `usage: npm run bench -- NAME [--json] [--full]

Of the installed package, as in docs/reference/performance.md:
  ${Object.keys(INSTALLED).join(", ")}

Of the checkout, for development:
  ${Object.keys(FROM_CHECKOUT).join(", ")}
`;

const args = process.argv.slice(2);
const [name, ...more] = args.filter((arg) => arg !== "--json" && arg !== "--full");
const bench = name === undefined || !Object.hasOwn(BENCHES, name) ? undefined : BENCHES[name];

if (bench === undefined || more.length > 0) {
  process.stderr.write(USAGE);
  process.exitCode = 2;
} else {
  const broker = (await ensureBroker(process.env, console.error)).path;
  process.env["NATS_SERVER_BIN"] = broker;
  if (Object.hasOwn(INSTALLED, name)) await useInstallation();
  console.error(await describeSetup(broker));
  const isJson = args.includes("--json");
  if (!isJson) process.stdout.write(`${TABLE_HEAD}\n`);
  await bench((line, about) => process.stdout.write(`${isJson ? JSON.stringify(line) : tableRow(line, about)}\n`));
}
