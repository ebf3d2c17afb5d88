/** Manager selection and rejection rate limits for the `manager-caller` view (§10). */
import { describe, expect, test } from "vitest";
import type { RouteResponse } from "../../../services/auth/edge/refusals.ts";
import { createProbingBudget } from "../../../services/auth/edge/probing-budget.ts";
import { createSelectionWindows } from "../../../services/auth/edge/selection-windows.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import { STRANGER } from "../../support/identity/authority-dependencies.ts";
import {
  HOST,
  type Registered,
  type MemoryViews,
  deniedAs,
  minted,
  reasonOf,
  memoryViews,
} from "../support/memory-views.ts";

const { Loopback, Public } = ListenerKind;
const VIEW = "manager-caller";
const id = (letter: string): string => letter.repeat(26);

const person = async (auth: MemoryViews, over: object = {}) => ({
  actor: "cli",
  idToken: await auth.token(),
  view: VIEW,
  ...over,
});

async function ready(over: Parameters<typeof memoryViews>[0] = {}): Promise<MemoryViews> {
  const auth = await memoryViews(over);
  await auth.grant("cli", { capabilities: ["spawn"] });
  return auth;
}

/** Returns the selected manager or the rejection reason. */
async function sent(auth: MemoryViews, over: object = {}, listener: ListenerKind = Loopback): Promise<string> {
  const answer = await auth.ask(await person(auth, over), listener);
  if (answer.status !== 200) return reasonOf(answer);
  const { act } = auth.claimsOf(String(Reflect.get(answer.body, "bearer")));
  return act.view === VIEW ? act.managerInstanceId : `another view: ${String(act.view)}`;
}

describe("W10.11 manager selection", () => {
  test("rejects without writing if there is no manager", async () => {
    const auth = await ready();
    const writes = auth.ledger.writes.length;
    const answer = await auth.ask(await person(auth));
    expect(reasonOf(answer)).toBe("401 no-manager");
    expect(answer.body).toMatchObject({
      code: "failed-precondition",
      next: expect.stringContaining("manager") as string,
    });
    expect(auth.ledger.writes.length).toBe(writes);
  });

  test("selects a single host manager and restricts the connection to it", async () => {
    const auth = await ready();
    await auth.manager({ owner: HOST }, id("h"));
    const { bearer, claims } = await auth.bearer(await person(auth));
    expect(claims.act).toMatchObject({ view: VIEW, managerInstanceId: id("h") });
    const jwt = minted(await auth.connect(bearer));
    expect(jwt.profile).toBe(VIEW);
    const { owner, actor, lifecycleUid } = claims.act;
    const asked = ["describe", "spawn", "status", "models", "resolve-cwd", "ps"].map(
      (command) => `cotal.main.ep.inst.manager.${id("h")}.${command}.${owner}.${actor}.${lifecycleUid}.*`,
    );
    const contracts = `cotal.main.ep.one.delivery.artifacts.${owner}.${actor}.${lifecycleUid}.*`;
    const reads = ["STREAM.MSG.GET.EPC_main", "DIRECT.GET.EPC_main", "DIRECT.GET.EPC_main.cotal.main.epc.*"].map(
      (request) => `cotal.main.jsapi.${request}`,
    );
    expect(jwt.pub.toSorted()).toEqual([...asked, contracts, ...reads].toSorted());
  });

  test("two host managers are ambiguous unless one is named", async () => {
    const auth = await ready();
    for (const letter of ["h", "i"]) await auth.manager({ owner: HOST }, id(letter));
    expect(await sent(auth)).toBe("401 ambiguous-manager");
    expect(await sent(auth, { managerInstanceId: id("i") })).toBe(id("i"));
  });

  test("prefers the user's own manager, and two of those are ambiguous", async () => {
    const auth = await ready();
    for (const letter of ["h", "i"]) await auth.manager({ owner: HOST }, id(letter));
    await auth.manager({ owner: auth.owner }, id("o"));
    expect(await sent(auth)).toBe(id("o"));
    await auth.manager({ owner: auth.owner }, id("p"));
    expect(await sent(auth)).toBe("401 ambiguous-manager");
  });

  test("does not fall back to the host when the user's manager is not ready", async () => {
    const auth = await ready();
    await auth.manager({ owner: HOST }, id("h"));
    await auth.manager({ owner: auth.owner, gate: { state: "frozen", op: { opId: "x", kind: "takeover" } } }, id("o"));
    expect(await sent(auth)).toBe("401 own-manager-unavailable");
    // If only one of two is ready, it is selected.
    await auth.manager({ owner: auth.owner }, id("p"));
    expect(await sent(auth)).toBe(id("p"));
  });

  test("ignores other users' managers", async () => {
    const auth = await ready();
    await auth.manager({ owner: STRANGER }, id("f"));
    expect(await sent(auth)).toBe("401 no-manager");
    expect(await sent(auth, { managerInstanceId: id("f") })).toBe("401 manager-not-live");
  });
});

const op = { opId: "x", kind: "takeover" };
/** The conditions that make an instance ineligible. */
const UNFIT: readonly (readonly [string, Omit<Registered, "owner">])[] = [
  ["its gate is frozen", { gate: { state: "frozen", op } }],
  ["its gate is retired", { gate: { state: "retired", op } }],
  ["its registration and gate have different revisions", { gate: { registrationRevision: 1 } }],
  ["its registration and gate have different owners", { spec: { owner: STRANGER } }],
  ["its registration names another endpoint", { spec: { endpoint: "delivery" } }],
  ["its status epoch differs from its gate's", { status: { epoch: 2 } }],
  ["its gate epoch differs from its status's", { gate: { processEpoch: 9 } }],
];

describe("W10.11 a named manager must be eligible at the exchange and every connect", () => {
  test.each(UNFIT)("%s", async (_, over) => {
    const auth = await ready();
    await auth.manager({ owner: HOST }, id("h"));
    const { bearer } = await auth.bearer(await person(auth));
    await auth.manager({ owner: HOST, ...over }, id("h"));
    expect(await sent(auth, { managerInstanceId: id("h") })).toBe("401 manager-not-live");
    expect(await sent(auth)).toBe("401 no-manager");
    // W10.09: the selection is rechecked at connect.
    expect(deniedAs(await auth.connect(bearer))).toMatch(
      /^failed-precondition: that manager instance is not registered/,
    );
    await auth.manager({ owner: HOST }, id("h"));
    expect(deniedAs(await auth.connect(bearer))).toBe("let in");
  });

  test.each([
    ["registration", endpointKey.spec("manager", id("h"))],
    ["status", endpointKey.status("manager", id("h"))],
  ])("it has no %s", async (_, missing) => {
    const auth = await ready({
      around: (store: LedgerStore) => ({
        ...store,
        read: async (bucket, key) => (key === missing ? { kind: "absent" } : store.read(bucket, key)),
      }),
    });
    await auth.manager({ owner: HOST }, id("h"));
    expect(await sent(auth, { managerInstanceId: id("h") })).toBe("401 manager-not-live");
    expect(await sent(auth)).toBe("401 no-manager");
  });

  test("rejects an unknown instance and a gate with an invalid key", async () => {
    const auth = await ready();
    auth.ledger.put("auth", "epgate.manager.short", { state: "open" });
    expect(await sent(auth, { managerInstanceId: id("z") })).toBe("401 manager-not-live");
    expect(await sent(auth)).toBe("401 no-manager");
  });

  test("treats a malformed gate as corrupt, not absent", async () => {
    const auth = await ready();
    await auth.manager({ owner: HOST, gate: { extra: true } }, id("h"));
    expect(await sent(auth)).toMatch(/^(409|500) /);
    expect(await sent(auth, { managerInstanceId: id("h") })).toMatch(/^(409|500) /);
  });

  test("an unreadable store is unavailable, not `none`, and is not rate-limited", async () => {
    const broken = { now: true };
    const away = (): Promise<never> => Promise.reject(new CotalError("unavailable", "the broker is away"));
    const auth = await ready({
      around: (store: LedgerStore) => ({
        ...store,
        read: (bucket, key) => (broken.now && key.startsWith("epgate.") ? away() : store.read(bucket, key)),
        keys: (bucket, filter) => (broken.now && filter.startsWith("epgate.") ? away() : store.keys(bucket, filter)),
      }),
    });
    await auth.manager({ owner: HOST }, id("h"));
    for (let n = 0; n < 30; n += 1) {
      expect(await sent(auth, {}, Public)).toBe("503 unavailable");
      expect(await sent(auth, { managerInstanceId: id("h") }, Public)).toBe("503 unavailable");
    }
    broken.now = false;
    expect(await sent(auth, {}, Public)).toBe(id("h"));
  });

  test("an agent gets its owner's manager and cannot select another", async () => {
    const auth = await memoryViews();
    const { row, secret } = await auth.agent("robot", { capabilities: [] });
    const body = { actor: "robot", owner: row.owner, secret, view: VIEW };
    await auth.manager({ owner: STRANGER }, id("f"));
    expect(reasonOf(await auth.ask(body, Public))).toBe("401 no-manager");
    await auth.manager({ owner: row.owner }, id("o"));
    const { bearer, claims } = await auth.bearer(body, Public);
    expect(claims.act).toMatchObject({ actor: "robot", managerInstanceId: id("o") });
    // Without `spawn` it may describe and read contracts, and nothing else.
    expect(minted(await auth.connect(bearer)).pub).toHaveLength(5);
    expect(reasonOf(await auth.ask({ ...body, managerInstanceId: id("f") }, Public))).toBe("401 manager-not-live");
  });
});

describe("W10.12 windows of the public listener", () => {
  const window = { refusals: 3, seconds: 100 };
  async function bounded(over: Parameters<typeof memoryViews>[0] = {}) {
    const auth = await ready(over);
    const probes: string[] = [];
    const budget = createProbingBudget({ burst: 1, perMinute: 1 }, () => auth.clock.now);
    const ask = auth.askWith({
      windows: createSelectionWindows(window, () => auth.clock.now),
      budget: (answer, peer, known) => {
        if (!known) probes.push(reasonOf(answer));
        return budget(answer, peer, known);
      },
    });
    const unpinned = async (listener: ListenerKind = Public) => ask(await person(auth), listener);
    const pinned = async (managerInstanceId: string, listener: ListenerKind = Public) =>
      ask(await person(auth, { managerInstanceId }), listener);
    return { auth, ask, unpinned, pinned, probes };
  }
  const times = async (count: number, one: () => Promise<RouteResponse>): Promise<string[]> => {
    const said: string[] = [];
    for (let n = 0; n < count; n += 1) said.push(reasonOf(await one()));
    return said;
  };
  const FULL = (of: string) => `429 selection-${of}`;

  test("returns rejection reasons until the window is full, then 429 with a remedy, without counting as probing", async () => {
    const { unpinned, probes } = await bounded();
    expect(await times(5, unpinned)).toEqual([
      "401 no-manager",
      "401 no-manager",
      "401 no-manager",
      FULL("unpinned"),
      FULL("unpinned"),
    ]);
    const answer = await unpinned();
    expect(answer.headers).toEqual({ "retry-after": "100" });
    expect(answer.body).toMatchObject({
      code: "resource-exhausted",
      next: expect.stringContaining("managerInstanceId") as string,
    });
    expect(probes).toEqual([]);
  });

  test("a full window rejects even valid requests without reading the ledger", async () => {
    const reads: string[] = [];
    const { auth, unpinned } = await bounded({
      around: (store: LedgerStore) => ({
        ...store,
        read: (bucket, key) => {
          reads.push(key);
          return store.read(bucket, key);
        },
        keys: (bucket, filter) => {
          reads.push(filter);
          return store.keys(bucket, filter);
        },
      }),
    });
    await times(3, unpinned);
    await auth.manager({ owner: HOST }, id("h"));
    reads.length = 0;
    expect(reasonOf(await unpinned())).toBe(FULL("unpinned"));
    expect(reads.filter((key) => key.startsWith("epgate."))).toEqual([]);
    auth.clock.now += 100_000;
    expect((await unpinned()).status).toBe(200);
  });

  test("the two classes have independent windows", async () => {
    const { auth, unpinned, pinned } = await bounded();
    await times(4, unpinned);
    await auth.manager({ owner: HOST }, id("h"));
    expect((await pinned(id("h"))).status).toBe(200);
    expect(await times(4, () => pinned(id("z")))).toEqual([
      ...Array.from({ length: 3 }, () => "401 manager-not-live"),
      FULL("pinned"),
    ]);
    expect(reasonOf(await pinned(id("h")))).toBe(FULL("pinned"));
    auth.clock.now += 100_000;
    expect([(await unpinned()).status, (await pinned(id("h"))).status]).toEqual([200, 200]);

    const other = await bounded();
    await other.auth.manager({ owner: HOST }, id("h"));
    await times(4, () => other.pinned(id("z")));
    expect(reasonOf(await other.pinned(id("h")))).toBe(FULL("pinned"));
    expect((await other.unpinned()).status).toBe(200);
  });

  test("requests for different instances share one window", async () => {
    const { pinned } = await bounded();
    const said: string[] = [];
    for (const letter of ["a", "b", "c", "d", "e"]) said.push(reasonOf(await pinned(id(letter))));
    expect(said.slice(3)).toEqual([FULL("pinned"), FULL("pinned")]);
  });

  test("counts users per owner and agents individually", async () => {
    const { auth, ask, unpinned } = await bounded();
    await auth.grant("other");
    await times(3, unpinned);
    const other = { ...(await person(auth)), actor: "other" };
    expect(reasonOf(await ask(other, Public))).toBe(FULL("unpinned"));
    const agents = await Promise.all(["robot", "robot_2"].map((actor) => auth.agent(actor)));
    const [first, second] = agents.map(({ row, secret }) => ({
      actor: row.actor,
      owner: row.owner,
      secret,
      view: VIEW,
    }));
    // Their owner's window is full, and theirs are not.
    expect(await times(4, () => ask(first ?? {}, Public))).toEqual([
      ...Array.from({ length: 3 }, () => "401 no-manager"),
      FULL("unpinned"),
    ]);
    expect(reasonOf(await ask(second ?? {}, Public))).toBe("401 no-manager");
    // Another user is unaffected.
    await auth.grant("cli", { owner: auth.ownerOf("somebody") });
    const somebody = { ...(await person(auth)), idToken: await auth.token({ sub: "somebody" }) };
    expect(reasonOf(await ask(somebody, Public))).toBe("401 no-manager");
  });

  test("admits one request for each rejection that leaves the window", async () => {
    const { auth, unpinned } = await bounded();
    for (let n = 0; n < 3; n += 1) {
      await unpinned();
      auth.clock.now += 10_000;
    }
    expect((await unpinned()).headers).toEqual({ "retry-after": "70" });
    auth.clock.now += 70_000;
    expect(await times(2, unpinned)).toEqual(["401 no-manager", FULL("unpinned")]);
    auth.clock.now += 10_000;
    expect(await times(2, unpinned)).toEqual(["401 no-manager", FULL("unpinned")]);
  });

  test("an overfilled window stays closed until the newest rejections leave it", () => {
    const clock = { now: 0 };
    const windows = createSelectionWindows(window, () => clock.now);
    for (let n = 0; n < 5; n += 1) {
      windows.recordFailure("somebody", "unpinned");
      clock.now += 1000;
    }
    // The third last came after two seconds.
    expect(windows.wait("somebody", "unpinned")).toBe(97);
    expect([windows.wait("somebody", "pinned"), windows.wait("another", "unpinned")]).toEqual([0, 0]);
  });

  test("token, scope and other-view rejections are not counted", async () => {
    const { auth, ask, unpinned, probes } = await bounded();
    await ask({ actor: "cli", idToken: "junk", view: VIEW }, Public);
    expect(probes).toEqual(["401 proof-malformed"]);
    for (let n = 0; n < 10; n += 1) await ask({ ...(await person(auth)), view: "channel-writer" }, Public);
    await auth.manager({ owner: HOST }, id("h"));
    expect((await unpinned()).status).toBe(200);
  });

  test("W10.13 rejections on the loopback listener are not rate-limited", async () => {
    const { auth, unpinned, pinned, probes } = await bounded();
    const again = await times(100, () => unpinned(Loopback));
    expect(new Set(again)).toEqual(new Set(["401 no-manager"]));
    for (const letter of ["h", "i"]) await auth.manager({ owner: HOST }, id(letter));
    expect(new Set(await times(100, () => unpinned(Loopback)))).toEqual(new Set(["401 ambiguous-manager"]));
    expect(new Set(await times(20, () => pinned(id("z"), Loopback)))).toEqual(new Set(["401 manager-not-live"]));
    expect(probes).toEqual([]);
    // And none of it was counted on the public listener either.
    expect(reasonOf(await unpinned())).toBe("401 ambiguous-manager");
  });
});

describe("W10.14 the host's default manager", () => {
  const local = (instanceId: string): Parameters<typeof memoryViews>[0] => ({
    authority: { localManager: instanceId },
  });

  test("is selected without considering others", async () => {
    const auth = await ready(local(id("l")));
    for (const letter of ["h", "i", "l"]) await auth.manager({ owner: HOST }, id(letter));
    await auth.manager({ owner: auth.owner }, id("o"));
    expect(await sent(auth)).toBe(id("l"));
  });

  test.each<readonly [string, Omit<Registered, "owner"> | undefined]>([["it is absent", undefined], ...UNFIT])(
    "is rejected without a fallback: %s",
    async (_, over) => {
      const auth = await ready(local(id("l")));
      await auth.manager({ owner: HOST }, id("h"));
      await auth.manager({ owner: auth.owner }, id("o"));
      if (over !== undefined) await auth.manager({ owner: HOST, ...over }, id("l"));
      expect(await sent(auth)).toBe("401 manager-not-live");
    },
  );

  test("is unavailable if unreadable, without a fallback", async () => {
    const asked: string[] = [];
    const away = (): Promise<never> => Promise.reject(new CotalError("unavailable", "the broker is away"));
    const auth = await ready({
      ...local(id("l")),
      around: (store: LedgerStore) => ({
        ...store,
        read: (bucket, key) => {
          if (key.startsWith("epgate.") || key.startsWith("svc.")) asked.push(key);
          return key.startsWith("epgate.") ? away() : store.read(bucket, key);
        },
        keys: (bucket, filter) => {
          if (filter.startsWith("epgate.")) asked.push(filter);
          return store.keys(bucket, filter);
        },
      }),
    });
    expect(await sent(auth)).toBe("503 unavailable");
    expect(asked.filter((key) => !key.includes(id("l")))).toEqual([]);
    expect(asked).not.toEqual([]);
  });

  test("is rejected if it belongs to another user", async () => {
    const auth = await ready(local(id("f")));
    await auth.manager({ owner: STRANGER }, id("f"));
    expect(await sent(auth)).toBe("401 manager-not-live");
  });

  test("cannot be enabled or disabled by a request", async () => {
    const auth = await ready();
    for (const letter of ["h", "i"]) await auth.manager({ owner: HOST }, id(letter));
    for (const field of ["localManager", "local", "hostManager", "managerInstance"]) {
      expect(await sent(auth, { [field]: id("h") })).toBe("400 unknown-field");
      expect(await sent(auth, { [field]: true })).toBe("400 unknown-field");
    }
    expect(await sent(auth)).toBe("401 ambiguous-manager");
  });

  test("does not affect explicit selections or agents", async () => {
    const auth = await ready(local(id("l")));
    for (const letter of ["h", "l"]) await auth.manager({ owner: HOST }, id(letter));
    expect(await sent(auth, { managerInstanceId: id("h") })).toBe(id("h"));
    expect(await sent(auth, { managerInstanceId: id("z") })).toBe("401 manager-not-live");
    const { row, secret } = await auth.agent("robot");
    const body = { actor: "robot", owner: row.owner, secret, view: VIEW };
    expect(reasonOf(await auth.ask(body))).toBe("401 ambiguous-manager");
    expect((await auth.bearer({ ...body, managerInstanceId: id("h") })).claims.act).toMatchObject({
      managerInstanceId: id("h"),
    });
  });
});
