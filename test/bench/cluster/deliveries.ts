/**
 * `cluster-rate`: durable deliveries on three brokers. Posts are sent to a channel whose members are not reading, Cotal
 * stores a copy for each, and the members then read and acknowledge them all.
 *
 * The baseline stores each copy with a publish of its own, and reads with `consume` of nats.js. Both sides have three
 * replicas of their streams and consumers.
 */
import { AckPolicy, jetstream, jetstreamManager } from "@nats-io/jetstream";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { until } from "../../support/until.ts";
import { BODY, IN_FLIGHT, TEXT } from "../fanout/fanout-sizes.ts";
import { pipelined } from "../live/jobs.ts";
import { type Report, benchLine } from "../support/line.ts";
import { inTurn, sized, timed } from "../support/rounds.ts";
import { type Place, credentialsOf, numbers } from "./agents.ts";
import { CORE_DAEMONS, type Deployment, startDeployment } from "./deployment.ts";

const ROUNDS = sized(1, 3);
const MEMBERS = 25;
const POSTS = 4000;
const COPIES = MEMBERS * POSTS;
const CHANNEL = "rate";
const BARE_STREAM = "BENCH_COPIES";

/** Milliseconds. */
type Times = { readonly store: number; readonly read: number };

export async function clusterRate(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const cluster = await startDeployment(cleanup);
  await cluster.serve(CORE_DAEMONS);
  const place = { state: cluster.state, servers: cluster.servers, space: "main" };
  const rounds = await inTurn(ROUNDS, await cotalSide(cluster, place), await bareSide(cleanup, place));
  const line = (about, ms: (times: Times) => number): void => {
    const rates = (all: readonly Times[]): number[] => all.map((times) => (COPIES * 1000) / ms(times));
    report(benchLine("cluster-rate", about, rates(rounds.ours), rates(rounds.bare)), about);
  };
  line({ metric: "deliveries", unit: "1/s", aim: "ratio >= 1.5", note: "stored, then read" }, (t) => t.store + t.read);
  line({ metric: "stored", unit: "1/s", note: "from the first post to the last copy" }, ({ store }) => store);
  line({ metric: "read", unit: "1/s", note: "from connecting to the last message" }, ({ read }) => read);
}

async function cotalSide(cluster: Deployment, place: Place): Promise<() => Promise<Times>> {
  for (const store of ["chat", "delivery"]) await cluster.call("limits-set", { store, maxPerSubject: null });
  const { streams } = await jetstreamManager(await cluster.store());
  const open = async (name: string, number: number) =>
    connect({ servers: [...place.servers], credentials: await credentialsOf(place, name, number), presence: false });
  const poster = await open("poster", 0);
  cluster.defer(poster.close);
  for (const member of numbers(MEMBERS)) {
    const session = await open("member", member);
    await session.join(CHANNEL, { replay: false });
    await session.drain();
  }
  const stored = async (): Promise<number> => (await streams.info("DLV_main")).state.messages;
  return async () => {
    const before = await stored();
    const store = await timed(async () => {
      await pipelined(POSTS, IN_FLIGHT, () => poster.send(CHANNEL, TEXT));
      await until("every copy is stored", async () => (await stored()) >= before + COPIES);
    });
    const sessions = [];
    const readAll = async (member: number): Promise<void> => {
      const session = await open("member", member);
      sessions.push(session);
      let left = POSTS;
      await new Promise<void>((resolve) =>
        session.onItem(() => {
          if ((left -= 1) === 0) resolve();
        }),
      );
    };
    const read = await timed(() => mapConcurrent(numbers(MEMBERS), MEMBERS, readAll));
    await Promise.all(sessions.map((session) => session.drain()));
    return { store, read };
  };
}

async function bareSide(cleanup: AsyncDisposableStack, place: Place): Promise<() => Promise<Times>> {
  const open = (number: number) => connectStoreObserver(place.state, place.servers[number % place.servers.length]);
  const { nc, close } = await open(0);
  cleanup.defer(close);
  const { streams, consumers } = await jetstreamManager(nc);
  await streams.add({ name: BARE_STREAM, subjects: [`${BARE_STREAM}.*`], num_replicas: 3 });
  for (const member of numbers(MEMBERS)) {
    const config = { filter_subject: `${BARE_STREAM}.${member}`, ack_policy: AckPolicy.Explicit };
    await consumers.add(BARE_STREAM, { durable_name: `member_${member}`, ...config });
  }
  const js = jetstream(nc);
  const readAll = async (member: number): Promise<void> => {
    const connection = await open(member);
    const consumer = await jetstream(connection.nc).consumers.get(BARE_STREAM, `member_${member}`);
    let left = POSTS;
    for await (const message of await consumer.consume()) {
      message.ack();
      if ((left -= 1) === 0) break;
    }
    await connection.drain();
  };
  return async () => ({
    store: await timed(() => pipelined(COPIES, IN_FLIGHT, (n) => js.publish(`${BARE_STREAM}.${n % MEMBERS}`, BODY))),
    read: await timed(() => mapConcurrent(numbers(MEMBERS), MEMBERS, readAll)),
  });
}
