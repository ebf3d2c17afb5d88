/**
 * `sync`: what it costs that the broker syncs every write. Two spaces take turns at direct messages and at the tickets of
 * `ticket`. The baseline has `COTAL_BROKER_SYNC=1s`. The runners sync their journals in both.
 */
import { signedIn } from "../../../shared/local/signed-in.ts";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { type Metric, type Report, benchLine, median } from "../support/line.ts";
import { inTurn, sized, timed } from "../support/rounds.ts";
import { startDesk } from "./desk.ts";
import { repeatWork } from "./meter.ts";

const ROUNDS = 3;
const [MESSAGES, TICKETS] = [sized(300, 3000), sized(24, 200)];

const METRICS = {
  messageMs: { metric: "message_p50", unit: "ms", note: "one at a time; bare: COTAL_BROKER_SYNC=1s" },
  messageRate: { metric: "message_rate", unit: "1/s", note: "64 at once" },
  ticketMs: { metric: "ticket_p50", unit: "ms", note: "one at a time" },
  ticketRate: { metric: "ticket_rate", unit: "1/s", note: "eight at once" },
} satisfies Record<string, Metric>;

const latency = async (count: number, work: () => Promise<unknown>): Promise<number> =>
  median(await repeatWork(count, () => timed(work), 1));
const rate = async (count: number, work: () => Promise<unknown>, atOnce: number): Promise<number> =>
  (1000 * count) / (await timed(() => repeatWork(count, work, atOnce)));

/** Returns a function that measures one round. */
async function startSide(cleanup: AsyncDisposableStack, mode: string) {
  process.env["COTAL_BROKER_SYNC"] = mode;
  const { state, ticket } = await startDesk(cleanup);
  const servers = [readStackRecord(state).server];
  const signIn = (actor: string) => connect({ servers, credentials: signedIn({ actor, state, space: "main" }) });
  await (await signIn("reader")).close();
  const session = cleanup.adopt(await signIn("sender"), (opened) => opened.close());
  const send = () => session.dm(`${session.me.principal.owner}.reader`, "Where is order 17?");
  return async () => ({
    messageMs: await latency(MESSAGES, send),
    messageRate: await rate(5 * MESSAGES, send, 64),
    ticketMs: await latency(TICKETS / 2, () => ticket()),
    ticketRate: await rate(TICKETS, () => ticket(), 8),
  });
}

export async function sync(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const synced = await startSide(cleanup, "");
  const unsynced = await startSide(cleanup, "1s");
  const { ours, bare } = await inTurn(ROUNDS, synced, unsynced);
  for (const [field, about] of Object.entries(METRICS)) {
    const [values, baseline] = [ours, bare].map((rounds) => rounds.map((each) => each[field]));
    report(benchLine("sync", about, values, baseline), about);
  }
}
