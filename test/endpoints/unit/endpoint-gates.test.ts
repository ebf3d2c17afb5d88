/** The check reports abandoned instance gates, but not registrations in progress (A.08). */
import { describe, expect, test } from "vitest";
import { registrationDeps } from "../../../services/auth/authority/instances.ts";
import { endpointGates } from "../../../services/provisioner/check/endpoint-gates.ts";
import {
  activateInstance,
  renewInstance,
  revokeAuthority,
  stageInstance,
} from "../../../services/auth/managers/operations.ts";
import { bindAuthority } from "../../../shared/identity/server/authorities.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { memoryLedger } from "../../support/identity/memory-ledger.ts";
import { NOW_MS, OWNER, memoryAuthorityDeps } from "../../support/identity/authority-dependencies.ts";
import {
  ENDPOINT,
  assigned,
  registered,
  servingOver,
  userKey,
} from "../../support/identity/registration-dependencies.ts";

const MINUTE = 60_000;
const LIFE = 600;
const A = userKey("A");
const B = userKey("B");

/** A space whose check can run at a given time, in milliseconds after its rows were written. */
function setUp() {
  const ledger = memoryLedger();
  const pages: number[] = [];
  const gatePage = (cursor = 0) => {
    pages.push(cursor);
    const keys = ledger.keys("auth").filter((key) => key.startsWith("epgate."));
    const rows = keys.slice(cursor, cursor + 1).map((key) => ({ key, timeMs: NOW_MS, value: ledger.row("auth", key) }));
    return Promise.resolve({ rows, ...(cursor + 1 < keys.length ? { cursor: cursor + 1 } : {}) });
  };
  const serving = servingOver(ledger.store(), { gatePage });
  const found = (afterMs: number) => endpointGates({ ledger: serving, lifeSeconds: LIFE }, NOW_MS + afterMs);
  return { ledger, serving, pages, found };
}

/** A first registration that crashed with its gate frozen. */
async function unborn() {
  const made = setUp();
  await assigned(made.serving);
  const { instanceId } = await made.serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: A });
  return { ...made, instanceId };
}

/** A serving instance with an unfinished takeover. */
async function taken() {
  const made = setUp();
  await assigned(made.serving);
  const { instanceId } = await registered(made.serving, { userKey: A });
  await made.serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId });
  return { ...made, instanceId };
}

describe("A.08 frozen instance gates", () => {
  test("A.08 reports a crashed first registration with its owner, start time and a remedy that works", async () => {
    const { found, serving, instanceId } = await unborn();
    const [finding, ...more] = await found(MINUTE);
    expect(more).toEqual([]);
    expect(finding).toMatchObject({ check: "endpoint gate", level: "warning" });
    for (const named of [instanceId, ENDPOINT, OWNER, `activation serve-${A}`, new Date(NOW_MS).toISOString()]) {
      expect(finding?.message).toContain(named);
    }
    expect(finding?.next).toContain(`instanceId: "${instanceId}"`);
    await registered(serving, { userKey: B, instanceId });
    expect(await found(MINUTE)).toEqual([]);
  });

  test("A.08 ignores registrations in progress and open gates", async () => {
    const { found, serving } = await unborn();
    expect(await found(MINUTE - 1)).toEqual([]);
    await registered(serving, { userKey: A });
    expect(await found(1e12)).toEqual([]);
  });

  test("A.08 allows a takeover time for its predecessor's credential to expire", async () => {
    const { found, instanceId } = await taken();
    expect(await found(LIFE * 1000 + MINUTE - 1)).toEqual([]);
    expect(await found(LIFE * 1000 + MINUTE)).toMatchObject([
      {
        message: expect.stringContaining(`takeover take-${B}`) as string,
        next: expect.stringContaining(instanceId) as string,
      },
    ]);
  });

  test("A.08 reports a revocation until the instance is confirmed disconnected", async () => {
    const { ledger, found } = setUp();
    const deps = registrationDeps(memoryAuthorityDeps(ledger.store()));
    const ref = { family: "environment-manager", owner: OWNER, instanceId: "i".repeat(26) } as const;
    await bindAuthority(deps, { ...ref, endpoint: "manager", name: "box" });
    const process = { ...(await stageInstance(deps, ref, { userKey: A })), userKey: A };
    await activateInstance(deps, ref, process);
    await renewInstance(deps, ref, { ...process, inboxNonce: A, commands: [] });
    const barrier = () => Promise.reject(new CotalError(ErrorCode.Unavailable, "delivery does not answer"));
    await expect(revokeAuthority({ ...deps, barrier }, ref.instanceId)).rejects.toThrow("delivery does not answer");
    expect(await found(MINUTE)).toMatchObject([
      {
        message: expect.stringContaining(`${ref.instanceId} of manager may still be connected`) as string,
        next: expect.stringContaining("delivery service") as string,
      },
    ]);
    await revokeAuthority({ ...deps, barrier: async () => undefined }, ref.instanceId);
    expect(await found(MINUTE)).toEqual([]);
  });

  test("A.08 scans every page and reports malformed rows by key", async () => {
    const { ledger, serving, found, pages } = await unborn();
    ledger.put("auth", "epgate.com_acme_deploy.odd", { state: "open" });
    await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B });
    const messages = (await found(MINUTE)).map(({ message }) => message);
    expect(messages).toEqual([
      expect.stringContaining(`serve-${A}`),
      expect.stringContaining("epgate.com_acme_deploy.odd"),
      expect.stringContaining(`serve-${B}`),
    ]);
    expect(pages).toEqual([0, 1, 2]);
  });

  test("A.08 reports an unreachable ledger without aborting the check", async () => {
    const why = new CotalError(ErrorCode.Unavailable, "auth does not answer", { next: "start the auth service" });
    const ledger = { held: () => Promise.reject(why) };
    expect(await endpointGates({ ledger, lifeSeconds: LIFE }, NOW_MS)).toEqual([
      {
        check: "endpoint gate",
        level: "error",
        message: "cannot check endpoint gates: auth does not answer",
        next: "start the auth service",
      },
    ]);
    expect(await endpointGates(undefined, NOW_MS)).toEqual([]);
  });
});
