/** The primary's claim and its utilities, without a broker. */
import { describe, expect, test } from "vitest";
import {
  type ClaimDeps,
  type ClaimState,
  type ClaimConnections,
  maintainClaim,
} from "../../../services/auth/authority/claim.ts";
import { GONE, LIVE, type Liveness } from "../../../services/auth/authority/liveness.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { createLogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import { ROOT_CREDENTIAL_ID } from "../../../shared/core/contract/grammar.ts";
import type { PrimaryRow } from "../../../shared/identity/rows/actors.ts";
import { type MemoryLedger, memoryLedger } from "../../support/identity/memory-ledger.ts";
import { eventually } from "../../support/programs/cli.ts";
import { CHECK_RESULTS } from "../../support/identity/authority-dependencies.ts";

const never = new Promise<unknown>(() => undefined);

const tuple = (cid: number) => ({ serverId: `N${"A".repeat(55)}`, cid, userNkey: `U${"A".repeat(55)}` });
const HOUR = 3_600_000;
const CLAIM = "c".repeat(26);
const PEER = "p".repeat(26);

const row = (over: Partial<PrimaryRow> = {}): PrimaryRow => ({
  v: 1,
  generation: 3,
  claimId: PEER,
  state: "held",
  ledger: tuple(1),
  records: tuple(2),
  openedAt: 5,
  ...over,
});

type Setup = {
  readonly said: ClaimState[];
  readonly done: string[];
  readonly stop: () => Promise<void>;
  held: () => boolean;
};

function claimOn(ledger: MemoryLedger, over: Partial<ClaimDeps> = {}): Setup {
  const said: ClaimState[] = [];
  const done: string[] = [];
  const claim = maintainClaim({
    claimId: CLAIM,
    ledger: ledger.store(),
    connectionLiveness: () => Promise.resolve(GONE),
    openConnections: () => Promise.resolve(holding(done)),
    onState: (state) => said.push(state),
    whileHeld: () => {
      done.push("duty");
      return Promise.resolve({ ended: never, stop: () => Promise.resolve(void done.push("duty ends")) });
    },
    now: () => 7,
    retryMs: 5,
    ...over,
  });
  return { said, done, stop: claim.stop, held: claim.held };
}

const holding = (done: string[], ended: Promise<unknown> = new Promise(() => undefined)): ClaimConnections => ({
  ledger: tuple(9),
  records: tuple(10),
  begin: ({ value }) => void done.push(`begun ${value.state}`),
  renewInMs: HOUR,
  ended,
  close: () => Promise.resolve(void done.push("closed")),
});

const saying = (setup: Setup, kind: ClaimState["kind"]) =>
  eventually(
    () => setup.said.some((state) => state.kind === kind),
    (found) => found,
    5000,
  );

test("PI.02 a failed duty releases the claim cleanly, and it is reacquired", async () => {
  const ledger = memoryLedger();
  let duties = 0;
  const setup = claimOn(ledger, {
    whileHeld: () => {
      duties += 1;
      return Promise.resolve({
        ended: duties === 1 ? Promise.resolve("its connection is refused") : never,
        stop: () => Promise.resolve(),
      });
    },
  });
  await eventually(
    () => setup.said.filter(({ kind }) => kind === "held").length,
    (held) => held === 2,
    5000,
  );
  await setup.stop();
  expect(setup.said.map(({ kind }) => kind)).toEqual(["held", "lost", "held"]);
  expect(setup.done.filter((what) => what === "closed").length).toBe(2);
});

test("after losing a scanner, the holder closes the other before it waits for running commands", async () => {
  const setup: Setup = claimOn(memoryLedger(), {
    openConnections: () => Promise.resolve(holding(setup.done, Promise.resolve("its server is frozen"))),
  });
  await saying(setup, "lost");
  await setup.stop();
  expect(setup.done.slice(0, 4)).toEqual(["begun held", "duty", "closed", "duty ends"]);
});

test.each([
  ["held", "gone"],
  ["live-peer", "live"],
  ["inconclusive", "unknown"],
] as const)("PI.01 with one scanner on a silent server, a standby is %s if the other is %s", async (kind, other) => {
  const ledger = memoryLedger();
  ledger.put("auth", "plane", row());
  const silent = { ...CHECK_RESULTS.unknown, isServerSilent: true };
  const setup = claimOn(ledger, { connectionLiveness: async ({ cid }) => (cid === 1 ? silent : CHECK_RESULTS[other]) });
  await saying(setup, kind);
  await setup.stop();
  expect(ledger.row("auth", "plane")).toMatchObject({ claimId: kind === "held" ? CLAIM : PEER });
});

describe("acquiring the claim", () => {
  test.each<[string, PrimaryRow | undefined, number]>([
    ["with no previous holder", undefined, 1],
    ["from a row that was released", row({ state: "released" }), 4],
    ["from a holder whose two connections are gone", row(), 4],
  ])("%s", async (_, before, generation) => {
    const ledger = memoryLedger();
    if (before !== undefined) ledger.put("auth", "plane", before);
    const setup = claimOn(ledger);
    await saying(setup, "held");
    expect(setup.held()).toBe(true);
    expect(ledger.row("auth", "plane")).toEqual(
      row({ generation, claimId: CLAIM, ledger: tuple(9), records: tuple(10), openedAt: 7 }),
    );
    await setup.stop();
    // Scanners are idle until the row names them. Release order: duty, scanners, row.
    expect(setup.done).toEqual(["begun held", "duty", "duty ends", "closed"]);
    expect(setup.held()).toBe(false);
    expect(ledger.row("auth", "plane")).toMatchObject({ state: "released", claimId: CLAIM });
  });

  test.each<[ClaimState["kind"], Record<number, Liveness["kind"]>]>([
    ["live-peer", { 1: "live", 2: "live" }],
    ["live-peer", { 1: "gone", 2: "live" }],
    ["live-peer", { 1: "live", 2: "unknown" }],
    ["inconclusive", { 1: "gone", 2: "unknown" }],
    ["inconclusive", { 1: "unknown", 2: "unknown" }],
  ])("is rejected as %s for %j and reported once, with nothing opened or written", async (kind, found) => {
    const ledger = memoryLedger();
    ledger.put("auth", "plane", row());
    let looks = 0;
    const setup = claimOn(ledger, {
      connectionLiveness: ({ cid }) => {
        looks += 1;
        return Promise.resolve(CHECK_RESULTS[found[cid] ?? "unknown"]);
      },
      openConnections: () => Promise.reject(new Error("it must not come to this")),
    });
    await eventually(
      () => looks,
      (count) => count >= 6,
      5000,
    );
    await setup.stop();
    const why = kind === "inconclusive" ? { why: CHECK_RESULTS.unknown.why } : {};
    expect(setup.said).toEqual([{ kind, claimId: PEER, ...why }]);
    expect(ledger.writes).toEqual([]);
  });

  test("the loser of a race closes its connection and waits", async () => {
    const ledger = memoryLedger();
    const done: string[] = [];
    const setup = claimOn(ledger, {
      openConnections: () => {
        ledger.put("auth", "plane", row());
        return Promise.resolve(holding(done));
      },
      connectionLiveness: () => Promise.resolve(LIVE),
    });
    await saying(setup, "live-peer");
    await setup.stop();
    expect(setup.said.map(({ kind }) => kind)).toEqual(["outrun", "live-peer"]);
    expect(done).toEqual(["closed"]);
    expect(ledger.row("auth", "plane")).toEqual(row());
  });

  test("a corrupt or deleted row cannot be claimed", async () => {
    for (const harm of [
      (ledger: MemoryLedger) => ledger.put("auth", "plane", { ...row(), more: 1 }),
      (ledger: MemoryLedger) => ledger.mark("auth", "plane"),
    ]) {
      const ledger = memoryLedger();
      harm(ledger);
      const setup = claimOn(ledger);
      await saying(setup, "failed");
      await setup.stop();
      expect(setup.held()).toBe(false);
      expect(ledger.writes).toEqual([]);
    }
  });
});

describe("losing the claim", () => {
  test("takes effect when the connection closes, before the duty stops", async () => {
    const ledger = memoryLedger();
    let fall = (): void => undefined;
    const first = new Promise<void>((resolve) => {
      fall = resolve;
    });
    const heldAtEnd: boolean[] = [];
    let opened = 0;
    const setup = claimOn(ledger, {
      openConnections: () => Promise.resolve(holding([], (opened += 1) === 1 ? first : new Promise(() => undefined))),
      whileHeld: () =>
        Promise.resolve({
          ended: never,
          stop: () => {
            heldAtEnd.push(setup.held());
            return Promise.resolve();
          },
        }),
    });
    await saying(setup, "held");
    fall();
    await eventually(
      () => setup.said.filter(({ kind }) => kind === "held").length,
      (count) => count === 2,
      5000,
    );
    expect(heldAtEnd).toEqual([false]);
    expect(setup.said.map(({ kind }) => kind)).toEqual(["held", "lost", "held"]);
    await setup.stop();
  });

  test("W131.09 retries a release that could not be written", async () => {
    const ledger = memoryLedger();
    const store = ledger.store();
    let refusals = 3;
    const cas: typeof store.cas = (bucket, key, value, revision) => {
      const isRelease = (value as PrimaryRow).state === "released";
      if (isRelease && (refusals -= 1) >= 0)
        return Promise.reject(new CotalError(ErrorCode.DeadlineExceeded, "no answer"));
      return store.cas(bucket, key, value, revision);
    };
    let held = 0;
    const setup = claimOn(ledger, {
      ledger: { ...store, cas },
      connectionLiveness: () => Promise.resolve(CHECK_RESULTS.unknown),
      openConnections: () =>
        Promise.resolve(holding([], (held += 1) === 1 ? Promise.resolve("its server crashed") : undefined)),
    });
    await eventually(
      () => setup.said.filter(({ kind }) => kind === "held").length,
      (times) => times === 2,
      5000,
    );
    expect(ledger.row("auth", "plane")).toMatchObject({ state: "held", claimId: CLAIM, generation: 2 });
    expect(refusals).toBeLessThan(0);
    await setup.stop();
  });

  test("PI.02 keeps the claim while a scanner cannot be closed", async () => {
    const ledger = memoryLedger();
    const setup = claimOn(ledger, {
      openConnections: () =>
        Promise.resolve({ ...holding([]), close: () => Promise.reject(new Error("it does not close")) }),
    });
    await saying(setup, "held");
    await setup.stop();
    expect(setup.held()).toBe(false);
    expect(ledger.row("auth", "plane")).toMatchObject({ state: "held", claimId: CLAIM });
  });

  test("PI.02 replaces scanners whose credentials are about to expire", async () => {
    const ledger = memoryLedger();
    const done: string[] = [];
    let opened = 0;
    const setup = claimOn(ledger, {
      openConnections: () => Promise.resolve({ ...holding(done), renewInMs: (opened += 1) === 1 ? 5 : HOUR }),
      retryMs: HOUR,
    });
    await eventually(
      () => setup.said.filter(({ kind }) => kind === "held").length,
      (count) => count === 2,
      5000,
    );
    expect(setup.said.map(({ kind }) => kind)).toEqual(["held", "let-go", "held"]);
    expect(done).toEqual(["begun held", "closed", "begun held"]);
    await setup.stop();
  });

  test("a duty that cannot start releases the claim each time and is reported once", async () => {
    const ledger = memoryLedger();
    let tries = 0;
    const setup = claimOn(ledger, {
      whileHeld: () => Promise.reject(new Error((tries += 1) > 3 ? "yet another" : "no")),
    });
    await eventually(
      () => tries,
      (count) => count > 5,
      5000,
    );
    await setup.stop();
    const said = setup.said.map((state) => (state.kind === "failed" ? String(state.cause) : state.kind));
    expect(said).toEqual(["Error: no", "Error: yet another"]);
    expect(setup.held()).toBe(false);
    expect(ledger.row("auth", "plane")).toMatchObject({ state: "released" });
    expect(setup.done).toContain("closed");
  });
});

describe("per-key serialisation", () => {
  test("runs one key's tasks in order and different keys concurrently", async () => {
    const inTurn = createKeyedQueue();
    const seen: string[] = [];
    const slow = (what: string) => async () => {
      seen.push(`${what} begins`);
      await new Promise((resolve) => setTimeout(resolve, 5));
      seen.push(`${what} ends`);
      return what;
    };
    const all = [inTurn("a", slow("a1")), inTurn("a", slow("a2")), inTurn("b", slow("b1"))];
    expect(await Promise.all(all)).toEqual(["a1", "a2", "b1"]);
    expect(seen.filter((what) => what.startsWith("a"))).toEqual(["a1 begins", "a1 ends", "a2 begins", "a2 ends"]);
    expect(seen.indexOf("b1 begins")).toBeLessThan(seen.indexOf("a1 ends"));
  });

  test("a failure does not affect the next task", async () => {
    const inTurn = createKeyedQueue();
    const failed = inTurn("a", () => Promise.reject(new Error("no")));
    const next = inTurn("a", () => Promise.resolve("yes"));
    await expect(failed).rejects.toThrow("no");
    expect(await next).toBe("yes");
  });
});

test("limits log lines per minute and reports how many were dropped", () => {
  let now = 0;
  const written: (number | undefined)[] = [];
  const sparing = createLogLimiter(2, () => now);
  const line = () => sparing(({ leftOut }) => written.push(leftOut));
  for (let at = 0; at < 10; at += 1) line();
  now = 59_999;
  line();
  now = 60_000;
  for (let at = 0; at < 3; at += 1) line();
  expect(written).toEqual([undefined, undefined, 9, undefined]);
});

test("W10.06 a root id is stable and unique per incarnation", () => {
  const uid = "u".repeat(26);
  expect(rootCredentialId(uid, 1)).toMatch(ROOT_CREDENTIAL_ID);
  expect(rootCredentialId(uid, 1)).toBe(rootCredentialId(uid, 1));
  expect(new Set([rootCredentialId(uid, 1), rootCredentialId(uid, 2), rootCredentialId("v".repeat(26), 1)]).size).toBe(
    3,
  );
});
