/** Stored positions that refer to messages lost in a power cut. */
import { expect, onTestFinished, test } from "vitest";
import { followDurable } from "../../../services/delivery/feed/durable.ts";
import { lastRollback } from "../../../shared/core/broker/storage/rollback.ts";
import { SimulatedCrash } from "../../../shared/core/broker/storage/write.ts";
import type { InboxItem } from "../../../shared/messaging/client/inbox/item.ts";
import { CheckAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { Lifecycle } from "../../../shared/messaging/rows.ts";
import { joining, leaving, startFanout } from "../../support/messaging/fanout.ts";
import { preparePowerCut } from "../support/power-cut.ts";
import { take, texts } from "../../support/spaces/sessions.ts";
import { copiesOf } from "../../support/messaging/stored-copies.ts";
import { until } from "../../support/until.ts";
import { metricsOf } from "../../support/spaces/daemon-process.ts";
import { startSpace } from "../../support/spaces/space.ts";

const range = (first: number, last: number): number[] => Array.from({ length: last - first + 1 }, (_, n) => first + n);

async function setUp() {
  const fanout = await startFanout();
  onTestFinished(fanout.stop);
  const prepare = (...streams: string[]) => {
    const cut = preparePowerCut(fanout.broker, fanout.broker.folder, streams);
    return async (): Promise<void> => {
      const statuses = fanout.nc.status();
      await cut();
      for await (const { type } of statuses) if (type === "reconnect") return;
    };
  };
  const sources = async (member: Lifecycle) => (await copiesOf(fanout.nc, member)).map(({ source }) => source);
  return { ...fanout, prepare, sources };
}

/** CHAT loses posts 3 to 6. One member joined and one left at 6. Then `count` posts arrive while no writer runs. */
async function afterRollback(count: number) {
  const fanout = await setUp();
  const [steady, joiner, leaver] = [
    await fanout.member("steady"),
    await fanout.member("joiner"),
    await fanout.member("leaver"),
  ];
  const first = fanout.run();
  for (const member of [steady, leaver]) await first.ask(joining(member, "general", 0));
  await fanout.backlog("general", 2);
  const cut = fanout.prepare("CHAT_main");
  await fanout.passed(await fanout.backlog("general", 4));
  await first.ask(joining(joiner, "general", 6));
  await first.ask(leaving(leaver, "general"));
  await first.stop();
  await cut();
  const last = await fanout.backlog("general", count);

  const expectRecovery = async (groups = 1): Promise<void> => {
    for (const group of range(0, groups - 1)) {
      const writer = fanout.run({ group, groups });
      await until("claimed", () => writer.events.some(({ type }) => type === "claimed"));
      await fanout.passed(last, group);
      await writer.stop();
    }
    expect(await fanout.sources(steady)).toEqual([...range(1, 6), ...range(3, last)]);
    expect(await fanout.sources(joiner)).toEqual(range(3, last));
    expect(await fanout.sources(leaver)).toEqual(range(1, 6));
    expect(await lastRollback(fanout.nc, "main")).toMatchObject({ stream: "CHAT_main", from: 6, to: 2 });
  };
  return { fanout, expectRecovery };
}

test.each([1, 4, 10])("%i posts sent after four were lost are copied once, to current members only", async (count) => {
  await (await afterRollback(count)).expectRecovery();
});

test.each(range(1, 6))("the repair survives a crash after write %i", async (at) => {
  const { fanout, expectRecovery } = await afterRollback(10);
  await expect(fanout.run({ crashAt: { at, when: "after" } }).ended).rejects.toThrow(SimulatedCrash);
  await expectRecovery();
});

test("changing the group count does not hide a rollback", async () => {
  const { fanout, expectRecovery } = await afterRollback(10);
  expect(await fanout.regrouped(2)).toBe(2);
  await expectRecovery(2);
});

test("a restart that loses nothing reports nothing and repeats no copy", async () => {
  const fanout = await setUp();
  const member = await fanout.member("member");
  for (const last of [3, 6]) {
    const writer = fanout.run();
    await writer.ask(joining(member, "general", 0));
    await fanout.passed(await fanout.backlog("general", 3));
    await writer.stop();
    expect(await fanout.sources(member)).toEqual(range(1, last));
    await fanout.prepare()();
  }
  expect(await lastRollback(fanout.nc, "main")).toBeUndefined();
});

test("a read list narrowed at a reused revision is swept and reaches followers", async () => {
  const fanout = await setUp();
  const member = await fanout.member("member");
  const cut = fanout.prepare("KV_cotal_acl_main");
  const lost = await fanout.member("lost");
  const first = fanout.run();
  for (const each of [member, lost]) await first.ask(joining(each, "general", 0));
  await fanout.passed(await fanout.post("general", "secret"));
  await first.stop();
  const feed = followDurable(fanout.nc, "main");
  await feed.refresh();
  expect([...feed.all()]).toHaveLength(2);
  await cut();
  await fanout.list(member, ["other"]);
  await feed.refresh();
  expect([...feed.all()]).toEqual([]);
  const second = fanout.run();
  await until("the copy is removed", async () => (await fanout.sources(member)).length === 0);
  await second.stop();
});

test("when only the broker restarts, new messages arrive, and trace, the log and doctor are accurate", async () => {
  const space = await startSpace();
  const { delivery, sessions, stop } = space;
  onTestFinished(stop);
  const all = { subscribe: [">"], publish: [">"] };
  const alice = await sessions.minted({ actor: "alice", ...all });
  const notices: InboxItem[] = [];
  alice.onItem((item) => void notices.push(item));
  const { text } = await space.mint({ actor: "bob", role: "worker", ...all });
  const openBob = () => sessions.own({ credentials: { kind: "static", text }, limits: { pullExpiresMs: 200 } });
  const bob = await openBob();
  await bob.join("general");
  const sendAll = async (body: string) =>
    [await alice.send("general", body), await alice.dm(bob.me.id, body), await alice.ask("worker", body)] as const;
  const loseAllDms = preparePowerCut(space.broker, space.state, ["DM_main"]);
  await alice.dm(bob.me.id, "retained");
  await take(bob, 1);
  const cut = preparePowerCut(space.broker, space.state, ["CHAT_main", "DM_main", "TASK_main"]);
  const [lostPost] = await sendAll("lost");
  await take(bob, 3);
  await until("the take is announced", () => notices.length === 1);
  const trace = async (sent: typeof lostPost): Promise<string> =>
    JSON.stringify(await alice.proof.trace(sent).catch(String));
  await until("confirmed", async () => (await trace(lostPost)).includes('"confirmed"'));
  await bob.close();
  await alice.asked.cancel(await alice.ask("worker", "cancelled"));
  // This inbox starts beyond what will be left of the stream.
  const carol = await sessions.minted({ actor: "carol", ...all });

  await cut();
  const toCarol = await alice.dm(carol.me.id, "new");
  const [post, dm] = await sendAll("new");
  await alice.ask("worker", "new");
  expect(post.seq).toBe(lostPost.seq);
  for (const sent of [post, dm, toCarol]) {
    await until("the message is waiting", async () => {
      const status = await trace(sent);
      expect(status).not.toMatch(/"state":"(?:confirmed|gone|later)"/);
      return status.includes('"state":"waiting"') || status;
    });
  }
  expect(texts(await take(await openBob(), 4))).toEqual(["new", "new", "new", "new"]);
  expect(texts(await take(carol, 1))).toEqual(["new"]);
  await until("both new takes are announced", () => notices.length === 3);
  expect(delivery.log()).toContain("Stream lost its newest messages");
  expect(await metricsOf(delivery.log())).toMatch(/^cotal_delivery_fanout_events_total\{.*state="rollback".*\} [1-9]/m);

  const findings = async () =>
    CheckAnswer.parse(await space.call("check", {}, { deadlineMs: 20_000 })).findings.filter(
      ({ check }) => check === "stream rollback",
    );
  await expect
    .poll(findings)
    .toMatchObject([
      { level: "warning", message: expect.stringContaining("CHAT_main lost the messages after sequence 0") as unknown },
    ]);

  // The broker does not rewind an unused inbox if the stream loses everything. That must not pass for a delivery.
  const dave = await sessions.minted({ actor: "dave", ...all });
  process.kill(space.provisioner.pid(), "SIGSTOP");
  try {
    await loseAllDms();
    const skipped = await alice.dm(dave.me.id, "skipped");
    await expect.poll(() => trace(skipped)).toContain('"state":"unknown"');
  } finally {
    process.kill(space.provisioner.pid(), "SIGCONT");
  }
  await expect
    .poll(findings)
    .toMatchObject([
      { level: "warning" },
      { level: "warning", message: expect.stringMatching(/DM_main .* consumers were rewound/) as unknown },
    ]);
  expect(texts(await take(dave, 1))).toEqual(["skipped"]);
  expect(space.provisioner.log()).toMatch(/dave.*rewound a consumer/);
  expect(await metricsOf(space.provisioner.log())).toMatch(/^cotal_provisioner_consumer_rewinds_total\{.*\} [1-9]/m);
});
