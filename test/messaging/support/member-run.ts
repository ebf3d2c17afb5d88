/**
 * Kills members, the delivery service and the broker while posting to durable channels, then checks what members
 * received (`member-faults.ts`).
 *
 * Members crash before or after receiving a message, and the service at varying durable steps. A run continues until it
 * reaches its post and kill counts, so it does not depend on speed.
 */
import { join } from "node:path";
import { faultsOf, postsOf, watchAcks, watchCopies } from "./member-faults.ts";
import { type Death, MEMBER_ACK_WAIT_MS, startMember } from "./member-process.ts";
import { api } from "../../support/broker/raw-jetstream.ts";
import type { SeededRandom } from "../../support/random/seeded.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { backstopOf, markerOf, rowsOf } from "../../support/messaging/stored-copies.ts";
import { until } from "../../support/until.ts";
import { dlvDurable } from "../../../shared/core/contract/names.ts";

export type Kills = Readonly<Record<Death | "daemon" | "broker", number>>;

export type RunSize = {
  readonly members: number;
  readonly channels: number;
  /** Minimum counts. */
  readonly posts: number;
  readonly kills: Kills;
  /** A member crashes within this many messages. */
  readonly dieWithin: number;
};

export type MemberRunResult = {
  readonly posts: number;
  readonly kills: Kills;
  readonly copies: number;
  /** Messages redelivered to another process. */
  readonly again: number;
  readonly faults: readonly string[];
};

const SLOW = 240_000;

export async function runMembers(size: RunSize, draw: SeededRandom): Promise<MemberRunResult> {
  const space = await startSpace({ delivery: false });
  const running: (() => Promise<unknown>)[] = [() => space.stop()];
  try {
    return await run(space, size, draw, running);
  } finally {
    for (const stop of running.toReversed()) await stop();
  }
}

async function run(
  space: TestSpace,
  size: RunSize,
  draw: SeededRandom,
  running: (() => Promise<unknown>)[],
): Promise<MemberRunResult> {
  const { sessions } = space;
  running.push(sessions.closeAll);
  const store = await space.store();
  const channels = Array.from({ length: size.channels }, (_, n) => `run.c${n}`);
  const done = { before: 0, after: 0, anywhere: 0, daemon: 0, broker: 0 };
  const lacks = (kind: keyof Kills): boolean => done[kind] < size.kills[kind];
  let isOver = false;
  let isCalm = true;
  for (const which of ["chat", "delivery"]) {
    await space.call("limits-set", { store: which, maxPerSubject: 1_000_000 });
  }
  const daemon = space.startDelivery(() =>
    isOver || isCalm
      ? {}
      : {
          NODE_OPTIONS: `--import=${join(import.meta.dirname, "../../support/faults/durable-steps.ts")}`,
          COTAL_TEST_DIE: `${draw.pick(["before", "after"])}:${draw.int(2, 9)}`,
        },
  );
  running.push(() => daemon.kill());
  const end = (): Promise<void> => {
    isOver = true;
    return keeping;
  };
  running.push(end);
  const keeping = (async () => {
    while (!isOver) {
      if (!daemon.isRunning()) {
        done.daemon += 1;
        daemon.restart();
        daemon.ready().catch(() => undefined);
      }
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  })();
  await daemon.ready();
  const acks = watchAcks(store);
  const crashed: string[] = [];
  const members = await Promise.all(
    Array.from({ length: size.members }, async (_, n) => {
      const who = await space.mint({ actor: `m${n}`, subscribe: [">"], publish: [] });
      await shortenAckWait(store, dlvDurable(who.view.principal, who.view.uid));
      const member = startMember({
        space,
        who,
        channels: channels.filter((_channel, at) => (n + at) % 4 !== 3),
        die: () => {
          const kinds = (["before", "after"] as const).filter(lacks);
          return isOver || isCalm || kinds.length === 0
            ? "never"
            : `${draw.pick(kinds)}:${draw.int(1, size.dieWithin)}`;
        },
        onDeath: (death, stderr) => {
          if (death === "fault") crashed.push(`m${n} exited by itself: ${stderr}`);
          else done[death] += 1;
        },
      });
      running.push(member.stop);
      return { ...member, copies: watchCopies(store, who) };
    }),
  );
  // All members join before posting and crashes begin.
  for (const { who, channels: joined } of members) {
    const isJoined = async () => (await rowsOf(store, who.view)).filter(({ state }) => state === "joined").length;
    await until("it is a member", async () => (await isJoined()) === joined.length, SLOW);
  }
  isCalm = false;
  for (const member of members) member.kill();
  await daemon.kill();
  const speaker = await sessions.minted({ actor: "speaker", subscribe: [">"], publish: [">"] });
  const brokerKills: bigint[] = [];
  const leaves: Promise<void>[] = [];
  const mostLeaves = Math.ceil((size.members * size.channels) / 8);
  let posted = 0;
  const round = Math.max(10, Math.ceil(size.posts / 200));
  while (posted < size.posts || (Object.keys(done) as (keyof Kills)[]).some(lacks)) {
    // The service needs few posts to reach its crash point. On a slow machine, full rounds would add so many that a
    // member could forget a post that it handled live before the copy arrives.
    const length = posted < size.posts || lacks("before") || lacks("after") ? round : 5;
    const burst = Array.from({ length }, () => speaker.send(draw.pick(channels), `p${(posted += 1)}`));
    await Promise.all(burst.map((send) => send.catch(() => undefined)));
    await Promise.allSettled(members.map(({ copies }) => copies.update()));
    if (lacks("anywhere") && draw.chance(0.5)) draw.pick(members).kill();
    if (lacks("broker") && draw.chance(0.1)) {
      brokerKills.push(process.hrtime.bigint());
      await space.broker.kill();
      await space.broker.restart();
      done.broker += 1;
    }
    if (leaves.length < mostLeaves && draw.chance(0.05)) leaves.push(draw.pick(members).leave(draw.pick(channels)));
    // Only kills remain. Further posts just keep the restarted processes busy.
    await new Promise((resolve) => setTimeout(resolve, posted < size.posts ? 20 : 500));
  }
  await end();
  await daemon.kill();
  daemon.restart();
  await Promise.all(leaves);
  let last = 0;
  const isSent = async (): Promise<boolean> => {
    last = (await speaker.send("run.c0", "last").catch(() => undefined))?.seq ?? 0;
    return last > 0;
  };
  await until("sends go through", isSent, SLOW);
  const isPassed = async () => ((await markerOf(store).catch(() => undefined))?.sequence ?? 0) >= last;
  await until("the fan-out has passed it", isPassed, SLOW);
  for (const { who } of members) {
    const isRead = async () => {
      const left = await backstopOf(store, who.view).catch(() => undefined);
      return left?.waiting === 0 && left.unacknowledged === 0;
    };
    await until(`${who.view.principal.actor} has every copy`, isRead, SLOW);
  }
  await Promise.all(members.map((member) => member.stop()));
  const seen = { store, posts: await postsOf(store), acks, brokerKills };
  const found = [];
  for (const { who, shown, copies } of members) found.push(await faultsOf(seen, who, shown, await copies.update()));
  return {
    posts: seen.posts.length,
    kills: done,
    copies: found.reduce((sum, { copies }) => sum + copies, 0),
    again: found.reduce((sum, { again }) => sum + again, 0),
    faults: [...crashed, ...found.flatMap(({ faults }) => faults)],
  };
}

/** Shortens the durable's ack wait to keep the run short. */
async function shortenAckWait(store: Parameters<typeof api>[0], durable: string): Promise<void> {
  const { config } = (await api(store, `CONSUMER.INFO.DLV_main.${durable}`)) as { config: { filter_subject: string } };
  const changed = { ...config, ack_wait: MEMBER_ACK_WAIT_MS * 1e6 };
  await api(store, `CONSUMER.CREATE.DLV_main.${durable}.${config.filter_subject}`, {
    stream_name: "DLV_main",
    action: "update",
    config: changed,
  });
}
