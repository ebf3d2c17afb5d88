/** `request-rate`: a signed-in client asks a role whose SDK holder answers at once, under `cotal up`, beside `bare.ts`. */
import { fork } from "node:child_process";
import { join } from "node:path";
import { connect as dial } from "@nats-io/transport-node";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { startBroker } from "../../support/broker/nats-server.ts";
import { startUnauditedSpace } from "../../support/spaces/local-space.ts";
import { p50, rate } from "../call/call.ts";
import { ask, endChild } from "../support/child.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { type Both, inTurn, timed } from "../support/rounds.ts";
import { IN_FLIGHT, bareSender, createBareStreams } from "./bare.ts";
import type { Job } from "./process.ts";

const SIZES = { rounds: 5, rate: 1500, latency: 200, batchRounds: 2, smallBatch: 500, largeBatch: 5000 };

type Ask = () => Promise<void>;

export async function requestRate(report: Report, sizes = SIZES): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = cleanup.adopt(await startUnauditedSpace(), ({ stop }) => stop());
  const bareBroker = cleanup.adopt(await startBroker(), ({ stop }) => stop());
  const nc = cleanup.adopt(await dial({ servers: bareBroker.url, noAsyncTraces: true }), (open) => open.close());
  await createBareStreams(nc);
  await space.json("actor", "grant", "echo", "--role", "echo");
  const start = (job: Job["job"], url: string): Promise<unknown> =>
    ask(cleanup.adopt(fork(join(import.meta.dirname, "process.ts")), endChild), job, { job, url, state: space.state });
  await Promise.all([
    start("holder", space.url),
    start("bare-tracker", bareBroker.url),
    start("bare-holder", bareBroker.url),
  ]);
  const session = await connect({ servers: [space.url], credentials: signedIn({ actor: "shop", state: space.state }) });
  cleanup.defer(session.close);

  const ours = checked(async (text) => (await (await session.request({ role: "echo" }, text)).result()).text);
  const bare = checked(bareSender(nc));
  const print = (about: Metric, both: Both<number>): void =>
    report(benchLine("request-rate", about, both.ours, both.bare), about);
  const compare = (measure: (one: Ask) => Promise<number>): Promise<Both<number>> =>
    inTurn(
      sizes.rounds,
      () => measure(ours),
      () => measure(bare),
    );
  const batch = (size: number) => () => timed(() => Promise.all(Array.from({ length: size }, ours)));

  print(
    { metric: "request_rate", unit: "1/s", note: `${IN_FLIGHT} at once` },
    await compare((one) => rate(sizes.rate, one, IN_FLIGHT)),
  );
  print({ metric: "request_p50", unit: "ms", aim: "<= 4" }, await compare((one) => p50(sizes.latency, one)));
  print(
    {
      metric: "batch",
      unit: "ms",
      aim: "<= 12",
      note: `Promise.all of ${sizes.largeBatch}, beside ${sizes.smallBatch}`,
    },
    await inTurn(sizes.batchRounds, batch(sizes.largeBatch), batch(sizes.smallBatch)),
  );
}

/** Stops the benchmark if a request fails, or gets another's answer. */
function checked(send: (text: string) => Promise<string>): Ask {
  let count = 0;
  return async () => {
    const text = `question ${(count += 1)}`;
    const answer = await send(text);
    if (answer !== `re ${text}`) throw new Error(`${text} was answered with: ${answer}`);
  };
}
