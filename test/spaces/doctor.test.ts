/** The space check detects faults injected on a real broker (A.08). */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { SpaceContext } from "../../services/provisioner/context.ts";
import { check as checkSpace } from "../../services/provisioner/check/check.ts";
import { disk } from "../../services/provisioner/check/disk.ts";
import { lifecycles } from "../../services/provisioner/check/lifecycles.ts";
import { queues } from "../../services/provisioner/check/queues.ts";
import { leaderLast } from "../../shared/core/broker/storage/reads.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { removeReadList } from "../../shared/messaging/server/lifecycle-cleanup.ts";
import { CheckAnswer, type Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { api, put } from "../support/broker/raw-jetstream.ts";
import type { Sessions } from "../support/spaces/sessions.ts";
import { type DeliveryService, type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";

const MINUTE = 60_000;
let space: TestSpace;
let store: NatsConnection;
let sessions: Sessions;
let delivery: DeliveryService | undefined;
let context: SpaceContext;

beforeAll(async () => {
  space = await startSpace({ delivery: false });
  store = await space.store();
  sessions = space.sessions;
  context = {
    store,
    space: "main",
    names: spaceNames("main"),
    authority: {
      gate: (uid: string) => leaderLast(store, "KV_cotal_auth_main", `$KV.cotal_auth_main.gate.${uid}`),
    },
  } as unknown as SpaceContext;
});
afterAll(() => space?.stop());

/** Simulates a missing gate, since no credential can delete one. */
const lastButOf = (missing: string) => async (uid: string) =>
  uid === missing ? undefined : await context.authority?.gate(uid);

const check = async (): Promise<readonly Finding[]> =>
  CheckAnswer.parse(await space.call("check", {}, { deadlineMs: 30_000 })).findings;
const all = { subscribe: [">"], publish: [">"] };

describe("A.08 the space check", () => {
  test("finds a member group without a writer until the delivery service claims it", async () => {
    expect(await check()).toMatchObject([
      { check: "member group", level: "error", next: expect.stringContaining("delivery service") as unknown },
    ]);
    delivery = space.startDelivery();
    await delivery.ready();
    const found = async () => {
      const findings = await check();
      return findings.length === 0 || JSON.stringify(findings);
    };
    await until("nothing is found", found);
  });

  test("finds missing and changed durables, ignoring the start sequence", async () => {
    const one = await space.mint({ actor: "missing", ...all });
    const other = await space.mint({ actor: "changed", ...all });
    const name = (kind: string, { view: { principal, uid } }: typeof one): string =>
      `${kind}_${principal.owner}-${principal.actor}-${uid}`;
    await api(store, `CONSUMER.DELETE.DM_main.${name("dm", one)}`);
    const info = await api(store, `CONSUMER.INFO.DLV_main.${name("dlv", other)}`);
    const config = { ...(info["config"] as object), max_ack_pending: 7 };
    await api(store, `CONSUMER.CREATE.DLV_main.${name("dlv", other)}`, { stream_name: "DLV_main", config });
    const found = await lifecycles(context, Date.now());
    expect(found.map(({ check: part, message }) => [part, message])).toEqual([
      ["durable", expect.stringContaining(`no ${name("dm", one)}`)],
      ["durable", expect.stringContaining("max_ack_pending is 7, expected 256")],
    ]);
    const advice = async (signedIn: boolean): Promise<string[]> => {
      const findings = await lifecycles(signedIn ? { ...context, authority: undefined } : context, Date.now());
      return findings.map(({ next }) => next.replace(/u_[a-z2-7]+\./, "").replace(/(?:missing|changed)/, "WHO"));
    };
    // Each suggests a command available in this kind of space.
    expect(new Set(await advice(false))).toEqual(
      new Set(["recreate the actor: cotal deprovision WHO, then cotal mint"]),
    );
    expect(new Set(await advice(true))).toEqual(
      new Set(["recreate the actor: cotal actor retire WHO, then cotal actor grant"]),
    );
    await api(store, `CONSUMER.CREATE.DLV_main.${name("dlv", other)}`, {
      stream_name: "DLV_main",
      config: info["config"] as object,
    });
    await removeReadList(store, store, { space: "main", ...one.view });
  });

  test("finds a gate that has been frozen for longer than an operation takes", async () => {
    const { view } = await space.mint({ actor: "frozen", ...all });
    const gate = `$KV.cotal_auth_main.gate.${view.uid}`;
    const frozen = { state: "frozen", generation: 1, op: { opId: "op-7", kind: "retirement" } };
    await put(store, gate, JSON.stringify(frozen));
    expect(await lifecycles(context, Date.now())).toEqual([]);
    expect(await lifecycles(context, Date.now() + 2 * MINUTE)).toMatchObject([
      {
        check: "frozen gate",
        message: expect.stringContaining("retirement op-7") as unknown,
        next: expect.stringContaining("cotal deprovision") as unknown,
      },
    ]);
    await put(store, gate, JSON.stringify({ state: "open", generation: 1 }));
    expect(await lifecycles(context, Date.now() + 2 * MINUTE)).toEqual([]);
  });

  test("finds a read list whose gate is not there", async () => {
    const { view } = await space.mint({ actor: "gateless", ...all });
    const gone = { ...context, authority: { gate: lastButOf(view.uid) } } as unknown as SpaceContext;
    expect(await lifecycles(gone, Date.now())).toMatchObject([
      { check: "gate", level: "error", message: expect.stringContaining("gateless") as unknown },
    ]);
    expect(await lifecycles(context, Date.now())).toEqual([]);
  });

  test("finds a stalled durable and reports its backlog", async () => {
    const from = await sessions.minted({ actor: "speaker", ...all });
    const { view } = await space.mint({ actor: "stuck", ...all });
    const { owner, actor } = view.principal;
    await Promise.all(Array.from({ length: 257 }, (_, n) => from.dm(`${owner}.${actor}`, `dm ${n}`)));
    const durable = `dm_${owner}-${actor}-${view.uid}`;
    const pull = () =>
      store.request(`$JS.API.CONSUMER.MSG.NEXT.DM_main.${durable}`, JSON.stringify({ batch: 1 }), {
        timeout: 20_000,
        // What is pulled keeps its own subject.
        noMux: true,
      });
    // A member's durable allows 64 waiting pulls.
    for (let round = 0; round < 16; round += 1) await Promise.all(Array.from({ length: 16 }, pull));
    expect(await lifecycles(context, Date.now())).toMatchObject([
      {
        check: "stuck durable",
        level: "warning",
        message: expect.stringContaining("256 unacknowledged messages") as unknown,
      },
    ]);
    await api(store, "STREAM.PURGE.DM_main");
  });

  test("finds requests to a role that nobody serves, once they have waited", async () => {
    await space.mint({ actor: "holder", ...all, role: "work" });
    const from = await sessions.minted({ actor: "requester", ...all });
    await from.ask("work", "please");
    expect(await queues(context, Date.now() + MINUTE)).toEqual([]);
    expect(await queues(context, Date.now() + 20 * MINUTE)).toMatchObject([
      {
        check: "role queue",
        level: "warning",
        message: expect.stringContaining("1 requests are waiting in svc_work") as unknown,
      },
    ]);
    await api(store, "STREAM.PURGE.TASK_main");
    expect(await queues(context, Date.now() + 20 * MINUTE)).toEqual([]);
  });

  test("finds a nearly full or full disk quota", async () => {
    expect(await disk(context)).toEqual([]);
    const used = Number((await api(store, "INFO"))["storage"]);
    const limit = async (bytes: number): Promise<void> => {
      const size = ["--disk-bytes", String(Math.floor(bytes))];
      await space.trust("space", "--space", "main", "--server", space.url, ...size);
    };
    await limit(used / 0.85);
    expect(await disk(context)).toMatchObject([{ check: "disk", level: "warning" }]);
    await limit(used / 0.99);
    expect(await disk(context)).toMatchObject([{ check: "disk", level: "error" }]);
  });

  test("A.08 finds clock skew between broker and provisioner in either direction", async () => {
    const clocks = async (aheadMs: number): Promise<readonly Finding[]> => {
      const settings = { replicas: 1 } as SpaceContext["settings"];
      const { findings } = await checkSpace({ ...context, settings, now: () => Date.now() + aheadMs });
      return findings.filter(({ check: part }) => part === "clock");
    };
    expect(await clocks(0)).toEqual([]);
    for (const ahead of [3 * MINUTE, -3 * MINUTE]) {
      expect(await clocks(ahead)).toMatchObject([
        { level: "warning", message: expect.stringContaining("differ by") as unknown },
      ]);
    }
  });
});
