/**
 * `slow-disk`: Cotal's ticket of `rivals`, while strace delays the return of each `fsync` and `fdatasync` of the broker by 2 ms.
 * The baseline is a second space, whose broker strace stops at the same calls without delaying them.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pause } from "../live/jobs.ts";
import { type Metric, type Report, benchLine, median } from "../support/line.ts";
import { inTurn, sized, timed } from "../support/rounds.ts";
import { repeatWork } from "../tickets/meter.ts";
import { startCotal } from "./cotal.ts";
import { newHome, ticket, tickets } from "./side.ts";

const ROUNDS = sized(3, 5);
const [SINGLE_TICKETS, TICKETS, AT_ONCE] = [sized(21, 101), sized(96, 640), 32];
const DELAY_MS = 2;
const SYNCS = "fsync,fdatasync";
/** Lets the writes that follow an answer finish, so that they do not delay the next ticket. */
const GAP_MS = 100;

const METRICS = {
  latencyMs: { metric: "ticket_p50", unit: "ms", note: `one at a time; bare: without the delay of ${DELAY_MS} ms` },
  rate: { metric: "ticket_rate", unit: "1/s", aim: ">= 0.5", note: `${AT_ONCE} at once` },
  syncs: { metric: "ticket_syncs", unit: "syncs", note: `${AT_ONCE} at once` },
} satisfies Record<string, Metric>;

/** Returns a function that measures one round. */
async function startSide(cleanup: AsyncDisposableStack, injection: string) {
  const { home } = newHome(cleanup);
  const [broker, log] = [join(home, "nats-server"), join(home, "syncs.log")];
  // With -D, the broker keeps this process id, and so gets the launcher's signals.
  const strace = `strace -D -f --seccomp-bpf -qq -A -o '${log}' -e signal=none -e trace=${SYNCS} ${injection}`;
  writeFileSync(broker, `#!/bin/sh\nexec ${strace} '${process.env["NATS_SERVER_BIN"]}' "$@"\n`, { mode: 0o755 });
  const side = await startCotal(cleanup, { NATS_SERVER_BIN: broker });
  const countSyncs = (): number => readFileSync(log, "utf8").split("sync(").length;
  return async () => {
    const latencies = await repeatWork(SINGLE_TICKETS, () => pause(GAP_MS).then(() => timed(() => ticket(side))), 1);
    const before = countSyncs();
    const ms = await timed(() => tickets(side, TICKETS, AT_ONCE));
    await pause(GAP_MS);
    const syncs = (countSyncs() - before) / TICKETS;
    if (syncs === 0) throw new Error("strace has seen no sync of the broker");
    return { latencyMs: median(latencies), rate: (1000 * TICKETS) / ms, syncs };
  };
}

export async function slowDisk(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const delayed = await startSide(cleanup, `-e inject=${SYNCS}:delay_exit=${1000 * DELAY_MS}`);
  const { ours, bare } = await inTurn(ROUNDS, delayed, await startSide(cleanup, ""));
  for (const [field, about] of Object.entries(METRICS)) {
    const [values, baseline] = [ours, bare].map((rounds) => rounds.map((each) => each[field]));
    report(benchLine("disk", about, values, baseline), about);
  }
  const about = {
    metric: "ticket_added",
    unit: "ms",
    aim: "< 40",
    note: "the difference of the two p50 in each round",
  };
  const added = ours.map(({ latencyMs }, round) => latencyMs - bare[round].latencyMs);
  report(benchLine("disk", about, added), about);
}
