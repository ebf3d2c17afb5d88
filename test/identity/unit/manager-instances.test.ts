/** Listing and error handling of `POST /manager-instances` (§10). */
import { beforeEach, describe, expect, test } from "vitest";
import { managerInstances } from "../../../services/auth/edge/manager-instances.ts";
import { createProbingBudget } from "../../../services/auth/edge/probing-budget.ts";
import type { RouteResponse } from "../../../services/auth/edge/refusals.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { ManagerInstancesAnswer } from "../../../shared/identity/contract/exchange.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import { HOST, type MemoryViews, reasonOf, memoryViews } from "../support/memory-views.ts";

const OTHER = `u_${"b".repeat(26)}`;
let auth: MemoryViews;
let broken: Error | undefined;
/** Ledger reads wait for this. */
let held: Promise<void>;

beforeEach(async () => {
  broken = undefined;
  held = Promise.resolve();
  auth = await memoryViews({
    around: (store) => ({
      ...store,
      keys: async (bucket, filter) => {
        await held;
        return broken === undefined ? store.keys(bucket, filter) : Promise.reject(broken);
      },
    }),
  });
});

function listing(probes = 100) {
  const { space, authority, ownerSecret, idp, clock } = auth;
  const budget = createProbingBudget({ burst: probes, perMinute: 1 }, () => clock.now);
  const handle = managerInstances({ space, ownerSecret, idp, authority, budget });
  return async (body: unknown, listener: ListenerKind = ListenerKind.Loopback): Promise<RouteResponse> =>
    handle(body, { listener, address: "192.0.2.7" });
}

const body = async (claims: object = {}) => ({ space: "main", idToken: await auth.token({ ...claims }) });
const managersIn = (answer: RouteResponse) => ManagerInstancesAnswer.parse(answer.body).managers;

describe("W10.15 listing", () => {
  test("W10.15 lists only the owner's managers, with readiness and reason", async () => {
    const ready = await auth.manager({ owner: auth.owner, epoch: 3 });
    const frozen = await auth.manager({
      owner: auth.owner,
      gate: { state: "frozen", op: { opId: "op1", kind: "registration" } },
    });
    await auth.manager({ owner: OTHER });
    await auth.manager({ owner: HOST });
    for (const listener of [ListenerKind.Loopback, ListenerKind.Public]) {
      const answer = await listing()(await body(), listener);
      expect(answer.status).toBe(200);
      const found = managersIn(answer).toSorted((a, b) => Number(b.ready) - Number(a.ready));
      expect(found).toEqual([
        { instanceId: ready, epoch: 3, ready: true },
        { instanceId: frozen, epoch: 1, ready: false, reason: "its issuance gate is frozen" },
      ]);
    }
  });

  test("W10.15 returns an empty list for an owner without managers", async () => {
    expect(managersIn(await listing()(await body({ sub: "another" })))).toEqual([]);
  });

  test("W10.15 a read that fails is unavailable, never an empty list", async () => {
    await auth.manager({ owner: auth.owner });
    broken = new CotalError(ErrorCode.Unavailable, "the store can't be read");
    const answer = await listing()(await body());
    expect(answer.status).toBe(503);
    expect(answer.body).toMatchObject({ code: "unavailable" });
    expect(answer.body).not.toHaveProperty("managers");
  });

  test("W10.15 reports a malformed row instead of skipping it", async () => {
    const id = await auth.manager({ owner: auth.owner });
    auth.ledger.put("auth", endpointKey.gate("manager", id), { state: "open", surprise: true });
    const answer = await listing()(await body());
    expect(answer.status).toBe(409);
    expect(JSON.stringify(answer.body)).toContain(endpointKey.gate("manager", id));
  });

  test("passes internal errors to the listener for logging", async () => {
    broken = new TypeError("a fault of ours");
    await expect(listing()(await body())).rejects.toThrow("a fault of ours");
  });

  test("enforces per-user and total concurrency limits", async () => {
    const ask = listing();
    const mine = await body();
    const people = await Promise.all(Array.from({ length: 5 }, (_, at) => body({ sub: `another ${at}` })));
    let goOn = (): void => undefined;
    held = new Promise((resolve) => (goOn = resolve));
    const reasons: string[] = [];
    const asked = async (of: object): Promise<number> => {
      const answer = await ask(of);
      if (answer.status !== 200) reasons.push(reasonOf(answer));
      return answer.status;
    };
    const flood = Array.from({ length: 20 }, () => asked(mine));
    await expect.poll(() => reasons).toEqual(Array<string>(12).fill("429 busy-with-you"));
    const others = people.flatMap((one) => Array.from({ length: 8 }, () => asked(one)));
    await expect.poll(() => reasons.slice(12)).toEqual(Array<string>(16).fill("503 busy"));
    goOn();
    const served = (await Promise.all([...flood, ...others])).filter((status) => status === 200);
    expect(served).toHaveLength(32);
    expect((await ask(mine)).status).toBe(200);
  });

  test("writes nothing", async () => {
    await auth.manager({ owner: auth.owner });
    const before = auth.ledger.writes.length;
    await listing()(await body());
    expect(auth.ledger.writes.length).toBe(before);
  });
});

describe("rejections", () => {
  test.each([
    ["no body", undefined],
    ["another space", { space: "lab", idToken: "x" }],
    ["no ID token", { space: "main" }],
    ["a non-string ID token", { space: "main", idToken: 7 }],
  ])("%s", async (_, asked) => expect(reasonOf(await listing()(asked))).toBe("400 malformed"));

  test.each(["owner", "actor", "view", "managerInstanceId"])("W10.05 a request that names %s", async (field) => {
    expect(reasonOf(await listing()({ ...(await body()), [field]: "x" }))).toBe("400 malformed");
  });

  test("W10.20 W10.32 an ID token that is purpose-bound, for another audience, expired or invalid", async () => {
    const past = Math.floor(auth.clock.now / 1000) - 60;
    const ask = listing();
    expect(reasonOf(await ask(await body({ purpose: "dm-reader" })))).toBe("401 proof-purpose");
    expect(reasonOf(await ask(await body({ purpose: "" })))).toBe("401 proof-purpose");
    expect(reasonOf(await ask(await body({ aud: "else" })))).toBe("401 proof-wrong-audience");
    expect(reasonOf(await ask(await body({ iss: "https://else.test" })))).toBe("401 proof-wrong-issuer");
    expect(reasonOf(await ask(await body({ iat: past - 60, exp: past })))).toBe("401 proof-expired");
    expect(reasonOf(await ask({ space: "main", idToken: "a.b.c" }))).toBe("401 proof-malformed");
  });

  test("throttles repeated failures but serves a valid ID token from the same address", async () => {
    const ask = listing(2);
    await ask(undefined);
    await ask(undefined);
    expect(reasonOf(await ask(undefined))).toBe("429 refused-too-often");
    expect((await ask(await body())).status).toBe(200);
  });
});
