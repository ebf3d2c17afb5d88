/** Connection scans and the connection checker against simulated broker responses. */
import { describe, expect, test } from "vitest";
import type { ServerReply, Gather } from "../../../../shared/core/broker/cluster/gather.ts";
import {
  type ConnectionScan,
  type ConnectionScanDeps,
  type ConnectionRef,
  scanConnections,
  coalesceScans,
} from "../../../../services/delivery/connections/scan.ts";
import {
  type ConnectionChecker,
  createConnectionChecker,
  createKick,
} from "../../../../services/delivery/connections/checker.ts";
import { isServerTracked, listBrokerServers } from "../../../../shared/core/broker/cluster/servers.ts";
import { SETTLE_MS } from "../../../../shared/core/broker/cluster/principal-connections.ts";
import { MAX_LOGIN_SECONDS } from "../../../../shared/profiles/size-limits.ts";
import { type Principal, dotForm } from "../../../../shared/core/contract/principals.ts";
import { failure } from "../../../support/refusal.ts";
import { OWNER } from "../../../support/identity/authority-dependencies.ts";

const alice = { owner: OWNER, actor: "alice" };
const bob = { owner: OWNER, actor: "bob" };
const me = { owner: OWNER, actor: "delivery" };

const answer = (value: unknown): ServerReply => ({ json: <T>() => value as T });

type Stat = {
  readonly id: string;
  readonly cluster?: string;
  readonly active?: number;
  readonly meta?: number;
  readonly gateways?: readonly unknown[];
};

const stat = ({ id, cluster, active, meta, gateways }: Stat) => ({
  server: { id, name: `name-${id}`, ...(cluster === undefined ? {} : { cluster }) },
  statsz: {
    ...(active === undefined ? {} : { active_servers: active }),
    ...(gateways === undefined ? {} : { gateways }),
    jetstream: meta === undefined ? {} : { meta: { cluster_size: meta } },
  },
});

const alone: Stat = { id: "N1", active: 1 };
const three = (id: string): Stat => ({ id, cluster: "c", active: 3, meta: 3 });

type Connected = { readonly cid: number; readonly name?: string };
type Place = Readonly<Record<string, Readonly<Record<string, readonly Connected[]>>>>;

/** Fake servers with connections per account. `over` can override any response. */
function broker(stats: () => readonly Stat[], places: () => Place) {
  const asked: string[] = [];
  const gather: Gather = (subject, body, isEnough) => {
    asked.push(subject);
    const answers: ServerReply[] = [];
    for (const one of replies(subject, body, stats(), places())) {
      answers.push(answer(one));
      if (isEnough(answers)) break;
    }
    return Promise.resolve(answers);
  };
  return { gather, asked };
}

function replies(subject: string, body: string, stats: readonly Stat[], places: Place): unknown[] {
  if (subject.endsWith("STATSZ")) return stats.map(stat);
  const account = subject.split(".")[3] ?? "";
  const {
    server_name: wanted,
    offset,
    limit,
  } = JSON.parse(body) as {
    server_name: string;
    offset: number;
    limit: number;
  };
  return stats
    .filter(({ id }) => `name-${id}` === wanted && places[id] !== undefined)
    .map(({ id }) => {
      const all = places[id]?.[account] ?? [];
      const connections = all
        .slice(offset, offset + limit)
        .map(({ cid, name }) => ({ cid, ...(name === undefined ? {} : { authorized_user: name }) }));
      return { server: { id, name: `name-${id}` }, data: { total: all.length, connections } };
    });
}

const self: Connected = { cid: 7, name: dotForm(me) };
const parts = (gather: Gather, over: Partial<ConnectionScanDeps> = {}): ConnectionScanDeps => ({
  gather,
  accounts: ["FRONT", "STORE"],
  self: () => ({ server: "N1", cid: 7 }),
  ...over,
});
const wanted = (...principals: readonly Principal[]) => new Set(principals.map(dotForm));

describe("W131.10 PF.04 server discovery", () => {
  const gapOf = async (...stats: readonly Stat[]) =>
    (
      await listBrokerServers(
        broker(
          () => stats,
          () => ({}),
        ).gather,
      )
    ).gap;

  test("recognises a standalone server and a complete three-server cluster", async () => {
    expect(await gapOf(alone)).toBeUndefined();
    expect(await gapOf(three("N1"), three("N2"), three("N3"))).toBeUndefined();
  });

  test.each<[string, readonly Stat[], RegExp]>([
    ["no reply from any server", [], /no NATS server/],
    ["no reply from a known second server", [{ id: "N1", active: 2 }], /2 servers are active, but 1 responded/],
    ["no reply from one of three servers", [three("N1"), three("N2")], /3 servers are active, but 2 responded/],
    ["a reply without a server count", [{ id: "N1" }], /did not report the number/],
    [
      "a lost server that is still in the group",
      [
        { ...three("N1"), active: 2 },
        { ...three("N2"), active: 2 },
      ],
      /cluster's JetStream group has 3 servers, but 2 responded/,
    ],
    ["a clustered server without a group", [{ id: "N1", cluster: "c", active: 1 }], /is not a member/],
    ["a topology with gateways", [{ ...alone, gateways: [{ name: "east" }] }], /gateways/],
  ])("%s is inconclusive", async (_, stats, why) => {
    expect(await gapOf(...stats)).toMatch(why);
  });

  test("a cluster server outside any group, or one that does not respond, is inconclusive", async () => {
    const missed = (id: string, ...stats: readonly Stat[]) =>
      isServerTracked(
        broker(
          () => stats,
          () => ({}),
        ).gather,
        id,
      );
    expect(await missed("N1", alone)).toBe(true);
    expect(await missed("N2", three("N1"), three("N2"))).toBe(true);
    expect(await missed("N4", three("N1"), { id: "N4", cluster: "c", active: 4 })).toBe(false);
    expect(await missed("N4", three("N1"), three("N2"))).toBeUndefined();
  });

  test("a malformed response is inconclusive", async () => {
    const gather: Gather = () => Promise.resolve([answer("?"), answer(stat(alone))]);
    expect((await listBrokerServers(gather)).gap).toMatch(/malformed reply/);
  });
});

describe("W131.10 PF.04 a scan", () => {
  const complete: Place = {
    N1: {
      FRONT: [self, { cid: 8, name: dotForm(alice) }, { cid: 9, name: dotForm(bob) }],
      STORE: [{ cid: 3, name: "x" }],
    },
  };

  test("returns only the requested principals, from every account", async () => {
    const place: Place = { N1: { ...complete["N1"], STORE: [{ cid: 3, name: dotForm(alice) }] } };
    const seen = await scanConnections(
      parts(
        broker(
          () => [alone],
          () => place,
        ).gather,
      ),
      wanted(alice),
    );
    expect(seen.gap).toBeUndefined();
    expect([...seen.found]).toEqual([
      [
        dotForm(alice),
        [
          { server: "N1", cid: 8 },
          { server: "N1", cid: 3 },
        ],
      ],
    ]);
  });

  test("reads every page from each server", async () => {
    const many: Connected[] = Array.from({ length: 9 }, (_, at) => ({ cid: at + 10, name: "x" }));
    const place: Place = { N1: { FRONT: [self, ...many] }, N2: { FRONT: [...many, { cid: 90, name: dotForm(bob) }] } };
    const pair = [
      { ...three("N1"), active: 2, meta: 2 },
      { ...three("N2"), active: 2, meta: 2 },
    ];
    const given = parts(
      broker(
        () => pair,
        () => place,
      ).gather,
      { accounts: ["FRONT"], sizes: { page: 4, overlap: 2 } },
    );
    expect(await scanConnections(given, wanted(bob))).toEqual({
      gap: undefined,
      found: new Map([[dotForm(bob), [{ server: "N2", cid: 90 }]]]),
    });
  });

  const gaps: readonly [string, () => ConnectionScanDeps, RegExp][] = [
    [
      "a server that lists nothing",
      () =>
        parts(
          broker(
            () => [alone],
            () => ({}),
          ).gather,
        ),
      /did not list/,
    ],
    [
      "a connection without a name",
      () =>
        parts(
          broker(
            () => [alone],
            () => ({ N1: { FRONT: [self, { cid: 8 }] } }),
          ).gather,
        ),
      /has no name/,
    ],
    [
      "a list without this daemon's own connection",
      () =>
        parts(
          broker(
            () => [alone],
            () => ({ N1: { FRONT: [{ cid: 8, name: "x" }] } }),
          ).gather,
        ),
      /own connection/,
    ],
    [
      "a daemon without its own connection",
      () =>
        parts(
          broker(
            () => [alone],
            () => complete,
          ).gather,
          { self: () => undefined },
        ),
      /own connection/,
    ],
    [
      "a server whose id changes during the scan",
      () => {
        let asked = 0;
        const stats = () => [(asked += 1) <= 1 ? alone : { ...alone, id: asked <= 3 ? "N1" : "N2" }];
        return parts(broker(stats, () => complete).gather);
      },
      /joined or left/,
    ],
    [
      "a second server that is silent",
      () =>
        parts(
          broker(
            () => [{ ...alone, active: 2 }],
            () => complete,
          ).gather,
        ),
      /servers are active/,
    ],
  ];
  test.each(gaps)("reports %s as a gap and still returns what it found", async (_, make, why) => {
    expect((await scanConnections(make(), wanted(alice))).gap).toMatch(why);
  });

  test("more disconnects than the page overlap are a gap unless a retry succeeds", async () => {
    let left: Connected[] = [];
    let churns = 0;
    const fresh = (): Connected[] => [self, ...Array.from({ length: 20 }, (_, at) => ({ cid: at + 10, name: "x" }))];
    const run = async (times: number) => {
      churns = times;
      const { gather } = broker(
        () => [alone],
        () => ({ N1: { FRONT: left } }),
      );
      const churning: Gather = async (subject, body, isEnough) => {
        if (subject.includes("FRONT") && body.includes('"offset":0')) left = fresh();
        const answers = await gather(subject, body, isEnough);
        if (subject.includes("FRONT") && (churns -= 1) >= 0) left = [self, ...left.slice(6)];
        return answers;
      };
      return scanConnections(parts(churning, { accounts: ["FRONT"], sizes: { page: 4, overlap: 2 } }), wanted(alice));
    };
    expect((await run(1000)).gap).toMatch(/connections changed/);
    expect((await run(1)).gap).toBeUndefined();
  });

  test("callers that arrive during a scan share the next one", async () => {
    const begun: string[][] = [];
    const ends: (() => void)[] = [];
    const ask = coalesceScans(async (names) => {
      begun.push([...names]);
      await new Promise<void>((resolve) => ends.push(resolve));
      return { found: new Map(), gap: `look ${begun.length}` };
    });
    const turn = () => new Promise((resolve) => setImmediate(resolve));
    const first = ask(["a"]);
    await turn();
    const later = [ask(["b"]), ask(["c"])];
    await turn();
    expect(begun).toEqual([["a"]]);
    ends[0]?.();
    await turn();
    expect(begun).toEqual([["a"], ["b", "c"]]);
    ends[1]?.();
    expect((await first).gap).toBe("look 1");
    expect((await Promise.all(later)).map(({ gap }) => gap)).toEqual(["look 2", "look 2"]);
  });

  test("each caller of a shared scan gets only its own results", async () => {
    const all = new Map(["a", "b"].map((name) => [name, [{ server: "N1", cid: 1 }]] as const));
    const ask = coalesceScans(() => Promise.resolve({ found: all, gap: undefined }));
    const given = await Promise.all([ask(["a"]), ask(["b", "c"])]);
    expect(given.map(({ found }) => [...found.keys()])).toEqual([["a"], ["b"]]);
  });

  test("a failed scan does not affect others", async () => {
    let runs = 0;
    const ask = coalesceScans(() => {
      runs += 1;
      return runs === 1 ? Promise.reject(new Error("no")) : Promise.resolve({ found: new Map(), gap: undefined });
    });
    await expect(ask(["a"])).rejects.toThrow("no");
    expect(await ask(["a"])).toMatchObject({ gap: undefined });
  });
});

type Script = readonly { readonly live?: readonly number[]; readonly gap?: string }[];

/** A checker with scripted scans and a clock that advances only during waits. */
function scripted(script: Script, { kicks = () => true }: { readonly kicks?: (seen: ConnectionRef) => boolean } = {}) {
  let clock = 0;
  let at = 0;
  const looks: { readonly at: number; readonly names: readonly string[] }[] = [];
  const kicked: number[] = [];
  const oracle: ConnectionChecker = createConnectionChecker({
    scan: (names) => {
      looks.push({ at: clock, names });
      const step = script[Math.min(at, script.length - 1)] ?? {};
      at += 1;
      const live = (step.live ?? []).map((cid) => ({ server: "N1", cid }));
      const found: ConnectionScan["found"] = new Map(live.length === 0 ? [] : [[dotForm(alice), live]]);
      return Promise.resolve({ found, gap: step.gap });
    },
    kick: (seen) => {
      kicked.push(seen.cid);
      return Promise.resolve(kicks(seen));
    },
    me,
    now: () => clock,
    pause: (ms) => Promise.resolve((clock += ms)),
  });
  return { oracle, looks, kicked };
}

describe("W131.07 W131.10 PF.04 the connection checker", () => {
  test("reports gone only after a scan that starts after the login timeout", async () => {
    const { oracle, looks } = scripted([{}, {}]);
    expect(await oracle.evict([alice])).toEqual([{ ...alice, state: "gone", found: 0, closed: 0 }]);
    expect(looks.at(-1)?.at).toBeGreaterThanOrEqual(SETTLE_MS);
    // The broker's login timeout with TLS, plus a margin.
    expect(SETTLE_MS).toBeGreaterThan(MAX_LOGIN_SECONDS * 1000);
  });

  test("kicks a late connection and restarts verification", async () => {
    const { oracle, looks, kicked } = scripted([{ live: [1] }, { live: [2] }, {}]);
    expect(await oracle.evict([alice])).toEqual([{ ...alice, state: "gone", found: 2, closed: 2 }]);
    expect(kicked).toEqual([1, 2]);
    expect(looks.map(({ at }) => at)).toEqual([0, SETTLE_MS, 2 * SETTLE_MS]);
  });

  test("reports a principal that keeps reconnecting as live", async () => {
    const { oracle } = scripted([{ live: [1] }, { live: [2] }, { live: [3] }]);
    expect(await oracle.evict([alice])).toEqual([{ ...alice, state: "live", found: 3, closed: 2, survived: 0 }]);
  });

  test("counts a kicked connection id that reappears as a survivor, unless the scan has a gap", async () => {
    const deaf = scripted([{ live: [1, 2] }, { live: [1] }, { live: [1, 3] }]);
    expect(await deaf.oracle.evict([alice])).toMatchObject([{ state: "live", found: 3, survived: 1 }]);
    for (const at of [1, 2]) {
      const looks = [{ live: [1] }, { live: [2] }, { live: [3] }].map((one, n) =>
        n === at ? { ...one, gap: "a server is silent" } : one,
      );
      const [verdict] = await scripted(looks).oracle.evict([alice]);
      expect(verdict).toMatchObject({ state: "live", found: 3 });
      expect(verdict?.survived).toBeUndefined();
    }
  });

  test("only a gap in the final scan makes the result unknown", async () => {
    const late = scripted([{ live: [1] }, { gap: "a server is silent" }]);
    expect(await late.oracle.evict([alice])).toEqual([
      { ...alice, state: "unknown", found: 1, closed: 1, why: "a server is silent" },
    ]);
    const early = scripted([{ live: [1], gap: "a server is silent" }, {}]);
    expect(await early.oracle.evict([alice])).toMatchObject([{ state: "gone", found: 1, closed: 1 }]);
  });

  test("does not count failed kicks", async () => {
    const { oracle } = scripted([{ live: [1, 2] }, {}], { kicks: ({ cid }) => cid === 1 });
    expect(await oracle.evict([alice])).toMatchObject([{ state: "gone", found: 2, closed: 1 }]);
  });

  test("kicks nobody if asked to kick its own connections", async () => {
    const { oracle, looks } = scripted([{}]);
    expect(await failure(oracle.evict([alice, me]))).toMatchObject({ code: "bad-request" });
    expect(looks).toEqual([]);
  });

  test("liveness never kicks, and reports live immediately but gone only after the wait", async () => {
    const { oracle, looks, kicked } = scripted([{ live: [1] }, {}]);
    expect(await oracle.liveness([alice, bob])).toEqual([
      { ...alice, state: "live", found: 1, closed: 0 },
      { ...bob, state: "gone", found: 0, closed: 0 },
    ]);
    expect(looks).toEqual([
      { at: 0, names: [dotForm(alice), dotForm(bob)] },
      { at: SETTLE_MS, names: [dotForm(bob)] },
    ]);
    expect(kicked).toEqual([]);
    const soon = scripted([{ live: [1] }]);
    expect(await soon.oracle.liveness([alice])).toMatchObject([{ state: "live" }]);
    expect(soon.looks).toHaveLength(1);
  });

  test("liveness reports unknown immediately after an incomplete scan", async () => {
    const { oracle, looks } = scripted([{ live: [1], gap: "a server is silent" }]);
    expect(await oracle.liveness([alice, bob])).toEqual([
      { ...alice, state: "live", found: 1, closed: 0 },
      { ...bob, state: "unknown", found: 0, closed: 0, why: "a server is silent" },
    ]);
    expect(looks).toHaveLength(1);
  });

  test("a KICK counts only if the broker confirms it", async () => {
    const said = (...answers: readonly unknown[]) =>
      createKick(() => Promise.resolve(answers.map(answer)))({ server: "N1", cid: 1 });
    expect(await said({ server: {} })).toBe(true);
    expect(await said({ server: {}, error: { code: 500 } })).toBe(false);
    expect(await said("?")).toBe(false);
    expect(await said()).toBe(false);
  });
});
