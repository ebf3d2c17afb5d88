/**
 * `ticket`: an A2A call to a role with threads and limits, whose managed agent asks two peers. All agents answer at once.
 *
 * Restate runs the same shape: an HTTP call with an idempotency key to a keyed object, which calls two services and stores the
 * conversation. Its three processes with the SDK count, as Cotal's three runners do. The agents' own programs do not.
 */
import { fork } from "node:child_process";
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { freePort } from "../../support/broker/nats-server.ts";
import { countReads } from "../../support/spaces/store-reads.ts";
import { until } from "../../support/until.ts";
import { pause } from "../live/jobs.ts";
import { endChild } from "../support/child.ts";
import { type Metric, type Report, benchLine, median } from "../support/line.ts";
import { inTurn, sized, timed } from "../support/rounds.ts";
import { RESTATE_FOLDER, RESTATE_VERSION, deploy, post, startRestate, succeeds } from "../workflow/restate.ts";
import { startDesk } from "./desk.ts";
import { costOf, repeatWork } from "./meter.ts";
import { ANSWER, PEERS, TICKET } from "./texts.ts";

/** A runner's state reaches its full size after 1,000 tickets. */
const WARM_UP = Number(process.env["BENCH_TICKETS"] ?? 1000);
const ROUNDS = 3;
const [AT_ONCE_TICKETS, SINGLE_TICKETS] = [sized(64, 400), sized(11, 51)];
/** The last notices and saves of a ticket follow its answer. */
const SETTLE_MS = 500;

type Side = { readonly processes: Record<string, number>; readonly ticket: () => Promise<unknown> };

const METRICS = {
  cpuMs: { metric: "ticket_cpu", unit: "ms", note: `eight at once; bare: Restate ${RESTATE_VERSION}` },
  rate: { metric: "ticket_rate", unit: "1/s", note: "eight at once" },
  latencyMs: { metric: "ticket_p50", unit: "ms", note: "one at a time" },
} satisfies Record<string, Metric>;

async function round({ processes, ticket: one }: Side) {
  let ms = 0;
  const cost = await costOf(processes, async () => {
    ms = await timed(() => repeatWork(AT_ONCE_TICKETS, one));
    await pause(SETTLE_MS);
  });
  const byProcess = Object.entries(cost.cpuMsByProcess).map(([name, cpuMs]) => [name, cpuMs / AT_ONCE_TICKETS]);
  return {
    cpuMs: cost.cpuMs / AT_ONCE_TICKETS,
    rate: (1000 * AT_ONCE_TICKETS) / ms,
    latencyMs: median(await repeatWork(SINGLE_TICKETS, () => timed(one), 1)),
    written: cost.writtenByRunners / AT_ONCE_TICKETS,
    byProcess: Object.fromEntries(byProcess),
  };
}

export async function ticket(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const desk = await startDesk(cleanup);
  await repeatWork(WARM_UP, desk.ticket, 16);
  const restate = await startRestateDesk(cleanup);
  await repeatWork(WARM_UP, restate.ticket, 16);
  const cotal = { processes: desk.processes(), ticket: desk.ticket };
  const { ours, bare } = await inTurn(
    ROUNDS,
    () => round(cotal),
    () => round(restate),
  );
  for (const [field, about] of Object.entries(METRICS)) {
    const [values, baseline] = [ours, bare].map((rounds) => rounds.map((each) => each[field]));
    report(benchLine("ticket", about, values, baseline), about);
  }
  // A mean, because only some rounds include the compaction of a runner's journal.
  const written = {
    metric: "runners_write",
    unit: "KB",
    aim: "< 100",
    note: "to files and sockets; the mean of all rounds",
  };
  report(
    benchLine("ticket", written, [ours.reduce((total, each) => total + each.written, 0) / ROUNDS / 1000]),
    written,
  );

  // Counting slows the broker, so it has a round of its own.
  const { nc } = cleanup.adopt(await desk.openStore(), (store) => store.close());
  const { reads } = await countReads(nc, async () => {
    await repeatWork(AT_ONCE_TICKETS, desk.ticket);
    await pause(SETTLE_MS);
  });
  const about = {
    metric: "ticket_reads",
    unit: "reads",
    aim: "<= 90",
    note: "JetStream API requests other than pulls",
  };
  report(benchLine("ticket", about, [reads / AT_ONCE_TICKETS]), about);
}

async function startRestateDesk(cleanup: AsyncDisposableStack): Promise<Side> {
  const { ingress, admin, pid } = await startRestate(cleanup, 1);
  const processes = { server: pid };
  for (const role of [...PEERS, "support"]) {
    const port = await freePort();
    const options = { env: { ...process.env, NODE_ENV: "production" } };
    const child = fork(join(import.meta.dirname, "restate-desk.ts"), [RESTATE_FOLDER, role, String(port)], options);
    cleanup.defer(() => endChild(child));
    processes[role] = child.pid;
    await deploy(admin, port);
  }
  const one = async (): Promise<void> => {
    const answer = await post(ingress, `support/${randomUUID()}/ticket`, TICKET, { "idempotency-key": randomUUID() });
    if (JSON.parse(answer) !== ANSWER) throw new Error(`Restate has answered ${answer}`);
  };
  await until("Restate answers a ticket", () => succeeds(one()), 60_000);
  return { processes, ticket: one };
}
