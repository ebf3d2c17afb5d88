/** Runs one benchmark. `main.ts` starts and supervises it. */
import { ensureBroker } from "../../launcher/broker-install.ts";
import { actions } from "./actions.ts";
import { call } from "./call.ts";
import { callout } from "./callout.ts";
import { cli } from "./cli.ts";
import { consoleBench } from "./console.ts";
import { doTask } from "./do.ts";
import { ends } from "./ends.ts";
import { fanout } from "./fanout.ts";
import { flood } from "./flood.ts";
import { idle } from "./idle.ts";
import { idleAgainstRelease } from "./idle-release.ts";
import { land } from "./land.ts";
import { type Report, TABLE_HEAD, tableRow } from "./line.ts";
import { live } from "./live.ts";
import { load } from "./load.ts";
import { loadCapacity } from "./load-capacity.ts";
import { loadIdle } from "./load-idle.ts";
import { loadRecovery } from "./load-recovery.ts";
import { loadSlow } from "./load-slow.ts";
import { manager } from "./manager.ts";
import { plan } from "./plan.ts";
import { prepare } from "./prepare.ts";
import { recovery } from "./recovery.ts";
import { isFull, repeated, sized } from "./rounds.ts";
import { serving } from "./serving.ts";
import { storage, storageRun } from "./storage.ts";
import { workflowMemory, workflowReplay } from "./workflow/scale.ts";
import { workflowStall } from "./workflow/stall.ts";
import { workflow } from "./workflow/workflow.ts";
import { pool } from "./pool/pool.ts";

const BENCHES: Readonly<Record<string, (report: Report) => Promise<void>>> = {
  live,
  idle: (report) => idleAgainstRelease(report).then(() => idle(report)),
  callout,
  call,
  actions,
  pool,
  fanout,
  flood,
  ends,
  recovery,
  load: async (report) => {
    await repeated(sized(1, 3), report, loadCapacity);
    if (isFull) await repeated(3, report, load);
  },
  "load-idle": loadIdle,
  "load-recovery": loadRecovery,
  "load-slow": (report) => repeated(sized(1, 3), report, (each) => loadSlow(each, "load-slow")),
  "load-copies": (report) => loadSlow(report, "load-copies"),
  manager,
  do: doTask,
  land,
  plan,
  prepare,
  cli,
  console: consoleBench,
  workflow,
  "workflow-replay": workflowReplay,
  "workflow-memory": workflowMemory,
  "workflow-stall": workflowStall,
  serving,
  storage,
  "storage-run": storageRun,
};

const args = process.argv.slice(2);
const [name, ...more] = args.filter((arg) => arg !== "--json" && arg !== "--full");
const bench = name === undefined || !Object.hasOwn(BENCHES, name) ? undefined : BENCHES[name];

if (bench === undefined || more.length > 0) {
  process.stderr.write(`usage: npm run bench -- ${Object.keys(BENCHES).join(" | ")} [--json] [--full]\n`);
  process.exitCode = 2;
} else {
  process.env["NATS_SERVER_BIN"] = (await ensureBroker(process.env, console.error)).path;
  const isJson = args.includes("--json");
  if (!isJson) process.stdout.write(`${TABLE_HEAD}\n`);
  await bench((line, about) => process.stdout.write(`${isJson ? JSON.stringify(line) : tableRow(line, about)}\n`));
}
