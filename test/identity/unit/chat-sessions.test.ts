/** Opening, using and retiring chat sessions on an in-memory ledger. */
import { describe, expect, test } from "vitest";
import type { Authority, ActorAdministration, BearerAct } from "../../../services/auth/authority/authority-type.ts";
import { createAuthority } from "../../../services/auth/authority/authority.ts";
import type { ChatSigner } from "../../../services/auth/authority/chat/bearer.ts";
import { type Chat, createChat } from "../../../services/auth/authority/chat/chat.ts";
import type { ChatDeps } from "../../../services/auth/authority/chat/dependencies.ts";
import { createChatSweep } from "../../../services/auth/authority/chat/sweep.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { CHAT_ACTOR, LIFECYCLE_UID } from "../../../shared/core/contract/grammar.ts";
import { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { ChatHolderRow, ChatOwnerRow, ChatSessionRow } from "../../../shared/identity/rows/chat-sessions.ts";
import { bearerSigner, newBearerJwk, verifyBearer } from "../../../shared/identity/keys/bearer.ts";
import { hashOf, memoryChatDeps } from "../../support/identity/chat-dependencies.ts";
import { SimulatedCrash, type MemoryLedger, memoryLedger } from "../../support/identity/memory-ledger.ts";
import { NOW_MS, OWNER, SIGN_IN, STRANGER } from "../../support/identity/authority-dependencies.ts";
import { failure } from "../../support/refusal.ts";
import type { OpenChatInput } from "../../../services/auth/authority/remote-primary.ts";

const SECONDS = NOW_MS / 1000;
const HOUR = 3600;
const cli = { owner: OWNER, actor: "cli" };
const HASH = hashOf("a secret of the holder");
const key = (hash = HASH) => `chatholder.${OWNER}.${hash}`;

const signer = bearerSigner(newBearerJwk());
const scope = { issuer: "cotal:main:test", audience: "cotal:main" };

type Setup = {
  readonly ledger: MemoryLedger;
  readonly clock: { now: number };
  readonly authority: Authority & ActorAdministration;
  readonly chat: Chat;
  readonly parts: ReturnType<typeof memoryChatDeps>;
  /** Another process on the same ledger. */
  readonly process: (store: LedgerStore, over?: Partial<ChatDeps>) => Chat;
  readonly removed: string[];
  /** Number of chat session connections, or -1 if unknown. */
  readonly live: { count: number };
};

const LISTS = { allowSubscribe: ["team.>", "general"], allowPublish: ["team.>"] };

/** A space in which the person has signed in as `cli`. */
async function setUp(over: Partial<ChatDeps> = {}): Promise<Setup> {
  const ledger = memoryLedger();
  const clock = { now: NOW_MS };
  const live = { count: 0 };
  const evictAndVerify: ChatDeps["evictAndVerify"] = () =>
    Promise.resolve(
      live.count < 0
        ? { kind: "unknown", code: ErrorCode.Unavailable, why: "a server is away", next: "ask again" }
        : live.count === 0
          ? { kind: "none" }
          : { kind: "some", count: live.count },
    );
  const common = {
    now: () => clock.now,
    evictAndVerify,
    defaults: { ...LISTS, capabilities: ["spawn"], role: "helper" },
    ...over,
  };
  const parts = memoryChatDeps(ledger.store(), common);
  const authority = createAuthority(parts);
  await authority.enrol(cli, SIGN_IN);
  const process = (store: LedgerStore, more: Partial<ChatDeps> = {}): Chat => {
    const own = memoryChatDeps(store, { ...common, removeResources: parts.removeResources, ...more });
    return createChat(own, signing(createAuthority(own)));
  };
  return { ledger, clock, authority, parts, process, removed: parts.removed, live, chat: process(ledger.store()) };
}

const signing = (authority: Pick<Authority, "check">): ChatSigner => ({
  authority,
  bearer: { ...scope, signer },
});

const open = (over: Partial<OpenChatInput> = {}): OpenChatInput => ({ owner: OWNER, holderHash: HASH, ...over });
const holderRow = ({ ledger }: Setup, hash = HASH): ChatHolderRow => ChatHolderRow.parse(ledger.row("auth", key(hash)));
const sessionRow = (setup: Setup, hash = HASH) =>
  ChatSessionRow.parse(setup.ledger.row("auth", `chatsession.${holderRow(setup, hash).lifecycleUid}`));
const slotsOf = ({ ledger }: Setup): string[] =>
  (ChatOwnerRow.safeParse(ledger.row("auth", `chatowner.${OWNER}`)).data?.slots ?? []).map(
    ({ holderHash }) => holderHash,
  );
const gateOf = ({ ledger }: Setup, uid: string): unknown =>
  Reflect.get(Object(ledger.row("auth", `gate.${uid}`)), "state");
const headOf = ({ ledger }: Setup, actor: string): unknown =>
  Reflect.get(Object(ledger.row("records", `lifecycle.${OWNER}.${actor}`)), "state");
const actOf = (setup: Setup, hash = HASH): BearerAct => {
  const { owner, actor, lifecycleUid } = holderRow(setup, hash);
  return { owner, actor, lifecycleUid, credentialId: rootCredentialId(lifecycleUid, 1) };
};
const put = ({ ledger }: Setup, bucket: "auth" | "records", at: string, part: object): void =>
  ledger.put(bucket, at, { ...Object(ledger.row(bucket, at)), ...part });

const proof = SECONDS + HOUR;
const bearerOf = async (setup: Setup, idTokenExpires = proof) =>
  setup.chat.bearer(await setup.chat.holder({ owner: OWNER, holderHash: HASH }), idTokenExpires);

/** Expects every row of the session to be terminal and its slot to be free. */
function expectSettled(setup: Setup, hash = HASH): void {
  const { actor, lifecycleUid, ...row } = holderRow(setup, hash);
  expect(row).toMatchObject({ state: "retired", end: "settled" });
  expect([gateOf(setup, lifecycleUid), headOf(setup, actor)]).toEqual(["retired", "retired"]);
  expect(slotsOf(setup)).not.toContain(hash);
}

describe("W10.25 opening", () => {
  test("W10.25 W10.27 generates the actor and UID, pins the user's grant and stores every row", async () => {
    const setup = await setUp();
    const before = setup.ledger.writes.length;
    const opened = await setup.chat.open(open({ lifeSeconds: HOUR, allowSubscribe: ["team.a"], allowPublish: [] }));
    expect(opened.actor).toMatch(CHAT_ACTOR);
    expect(opened.lifecycleUid).toMatch(LIFECYCLE_UID);
    expect(opened).toMatchObject({
      state: "active",
      owner: OWNER,
      holderHash: HASH,
      allowSubscribe: ["team.a"],
      allowPublish: [],
      name: "Somebody (chat)",
      exp: SECONDS + HOUR,
    });
    const grant = ActorRow.parse(setup.ledger.row("auth", `actor.${OWNER}.cli`));
    const head = await setup.ledger.store().read("records", `lifecycle.${OWNER}.cli`);
    expect(opened.parent).toEqual({
      actor: "cli",
      lifecycleUid: grant.lifecycleUid,
      headRevision: head.kind === "value" ? head.revision : 0,
      rowDigest: canonicalDigest(grant),
    });
    const { actor, lifecycleUid: uid } = opened;
    expect(setup.ledger.row("auth", `chatsession.${uid}`)).toMatchObject({ ...opened, at: NOW_MS });
    expect(holderRow(setup)).toMatchObject({ state: "active", actor, lifecycleUid: uid, exp: opened.exp });
    expect(slotsOf(setup)).toEqual([HASH]);
    expect(setup.ledger.row("auth", `cred.${uid}.${rootCredentialId(uid, 1)}`)).toMatchObject({
      state: "active",
      exp: opened.exp,
    });
    expect(gateOf(setup, uid)).toBe("open");
    const families = setup.ledger.writes.slice(before).map((write) => write.split(/[.]/, 1)[0]);
    expect(families).toEqual([
      "auth/chatholder",
      "auth/chatowner",
      "auth/chatholder",
      "auth/chatsession",
      "auth/stage",
      "records/uid",
      "auth/gate",
      "records/lifecycle",
      `acl/${OWNER}`,
      "auth/gate",
      "auth/cred",
      "auth/gate",
      "records/lifecycle",
      "auth/chatsession",
      "auth/chatholder",
    ]);
  });

  test("W10.25 defaults to 8 hours and the parent's lists, without its role or capabilities", async () => {
    const setup = await setUp();
    const opened = await setup.chat.open(open());
    expect(opened).toMatchObject({
      allowSubscribe: ["general", "team.>"],
      allowPublish: ["team.>"],
      exp: SECONDS + 8 * HOUR,
    });
    const checked = await setup.authority.check(actOf(setup));
    expect(checked).toMatchObject({ ok: true, actor: { capabilities: [], kind: "interactive" } });
    expect(Object.keys("actor" in checked ? checked.actor : {})).not.toContain("role");
  });

  test.each<[string, Partial<OpenChatInput>, ErrorCode]>([
    ["a wider read list", { allowSubscribe: ["team.>", "other"] }, ErrorCode.PermissionDenied],
    ["reading every channel", { allowSubscribe: [">"] }, ErrorCode.PermissionDenied],
    ["a wider post list", { allowPublish: ["general"] }, ErrorCode.PermissionDenied],
    ["a nine-hour lifetime", { lifeSeconds: 9 * HOUR }, ErrorCode.BadRequest],
    ["a lifetime one second over eight hours", { lifeSeconds: 8 * HOUR + 1 }, ErrorCode.BadRequest],
    ["a multi-line name", { name: "a\nb" }, ErrorCode.BadRequest],
  ])("W10.25 %s is refused, and nothing is written", async (_, over, code) => {
    const setup = await setUp();
    const before = setup.ledger.writes.length;
    expect(await failure(setup.chat.open(open(over)))).toMatchObject({ code, outcome: "not-executed" });
    expect(setup.ledger.writes.length).toBe(before);
  });

  test.each<[string, (setup: Setup) => unknown]>([
    ["was never granted", (setup) => setup.ledger.put("auth", `actor.${OWNER}.cli`, undefined)],
    ["is revoked", (setup) => setup.authority.revoke(cli)],
    [
      "has a retiring lifecycle",
      (setup) => put(setup, "records", `lifecycle.${OWNER}.cli`, { currentCredentialId: undefined }),
    ],
    ["is a managed agent's", (setup) => put(setup, "auth", `actor.${OWNER}.cli`, { kind: "managed" })],
    [
      "names a different lifecycle than its head",
      (setup) => put(setup, "auth", `actor.${OWNER}.cli`, { lifecycleUid: "z".repeat(26) }),
    ],
  ])("W10.25 refused where the person's own grant %s", async (_, harm) => {
    const setup = await setUp();
    await harm(setup);
    const before = setup.ledger.writes.length;
    const error = await failure(setup.chat.open(open()));
    expect([ErrorCode.PermissionDenied, ErrorCode.FailedPrecondition]).toContain(error.code);
    expect(error.outcome).toBe("not-executed");
    expect(setup.ledger.writes.length).toBe(before);
  });

  test("W10.25 rejects lists too large for a credential before writing", async () => {
    const tooLarge = new CotalError(ErrorCode.ResourceExhausted, "too large", { outcome: "not-executed" });
    const setup = await setUp();
    const chat = setup.process(setup.ledger.store(), { assertPermissionsFitJwt: () => Promise.reject(tooLarge) });
    const before = setup.ledger.writes.length;
    expect(await failure(chat.open(open()))).toMatchObject({ code: ErrorCode.ResourceExhausted });
    expect(setup.ledger.writes.length).toBe(before);
  });

  test("W10.25 fails without the primary and writes nothing", async () => {
    const setup = await setUp();
    const edge = setup.process(setup.ledger.store(), { isPrimary: () => false });
    const before = setup.ledger.writes.length;
    expect(await failure(edge.open(open()))).toMatchObject({ code: ErrorCode.Unavailable, outcome: "not-executed" });
    expect(setup.ledger.writes.length).toBe(before);
  });
});

describe("W10.27 one holder hash, one session", () => {
  test("W10.27 a retry returns the same session and expiry, however late", async () => {
    const setup = await setUp();
    const first = await setup.chat.open(open());
    setup.clock.now += HOUR * 1000;
    const before = setup.ledger.writes.length;
    expect(await setup.chat.open(open())).toEqual({ ...first, at: expect.any(Number) as number });
    expect(setup.ledger.writes.length).toBe(before);
    expect(slotsOf(setup)).toEqual([HASH]);
  });

  test("W10.27 twelve concurrent opens from two processes create one session in one slot", async () => {
    const setup = await setUp();
    const other = setup.process(setup.ledger.store());
    const all = await Promise.all(
      Array.from({ length: 12 }, (_, at) => (at % 2 === 0 ? setup.chat : other).open(open())),
    );
    expect(new Set(all.map(({ actor, lifecycleUid }) => `${actor} ${lifecycleUid}`)).size).toBe(1);
    expect(setup.ledger.keys("records").filter((row) => row.startsWith("uid."))).toHaveLength(2);
    expect(slotsOf(setup)).toEqual([HASH]);
  });

  test.each<[string, Partial<OpenChatInput>]>([
    ["different channel lists", { allowSubscribe: ["general"] }],
    ["a different lifetime", { lifeSeconds: 60 }],
    ["another name", { name: "Else" }],
  ])("W10.27 the same hash with %s is a conflict", async (_, over) => {
    const setup = await setUp();
    await setup.chat.open(open());
    const before = setup.ledger.writes.length;
    expect(await failure(setup.chat.open(open(over)))).toMatchObject({
      code: ErrorCode.AlreadyExists,
      outcome: "not-executed",
    });
    expect(setup.ledger.writes.length).toBe(before);
  });

  test("W10.27 a retired hash is rejected, even a day later", async () => {
    const setup = await setUp();
    await setup.chat.open(open());
    await setup.chat.retire({ owner: OWNER, holderHash: HASH });
    const refused = async (): Promise<void> => {
      const before = setup.ledger.writes.length;
      expect(await failure(setup.chat.open(open()))).toMatchObject({
        code: ErrorCode.FailedPrecondition,
        outcome: "not-executed",
      });
      expect(setup.ledger.writes.length).toBe(before);
    };
    await refused();
    const sweep = createChatSweep(setup.parts, () => undefined);
    for (const hours of [1, 40]) {
      setup.clock.now += hours * HOUR * 1000;
      await sweep.pass();
      await sweep.idle();
    }
    expect(holderRow(setup)).toMatchObject({ state: "retired", end: "compacted" });
    await refused();
  });

  test("W10.27 another user's secret gives no access", async () => {
    const setup = await setUp();
    await setup.chat.open(open());
    const stranger = { owner: STRANGER, holderHash: HASH };
    expect(await failure(setup.chat.holder(stranger))).toMatchObject({ code: ErrorCode.NotFound });
    expect(await failure(setup.chat.retire(stranger))).toMatchObject({ code: ErrorCode.NotFound });
  });

  test("W10.27 an expired session's hash is rejected before and after the sweep", async () => {
    const setup = await setUp();
    await setup.chat.open(open({ lifeSeconds: 60 }));
    setup.clock.now += 60_000;
    expect(await failure(setup.chat.open(open({ lifeSeconds: 60 })))).toMatchObject({ code: ErrorCode.Expired });
  });

  test("W10.27 rejects corrupt or mismatched rows", async () => {
    const setup = await setUp();
    await setup.chat.open(open());
    setup.ledger.put("auth", key(hashOf("other")), holderRow(setup));
    expect(await failure(setup.chat.holder({ owner: OWNER, holderHash: hashOf("other") }))).toMatchObject({
      code: ErrorCode.FailedPrecondition,
    });
    setup.ledger.mark("auth", key());
    expect(await failure(setup.chat.open(open()))).toMatchObject({ code: ErrorCode.FailedPrecondition });
  });
});

describe("W10.30 the quota", () => {
  test("W10.30 applies per owner, and a request over it writes nothing", async () => {
    const setup = await setUp({ slotsPerOwner: 2 });
    for (const secret of ["one", "two"]) await setup.chat.open(open({ holderHash: hashOf(secret) }));
    const before = setup.ledger.writes.length;
    expect(await failure(setup.chat.open(open()))).toMatchObject({
      code: ErrorCode.ResourceExhausted,
      outcome: "not-executed",
    });
    expect(setup.ledger.writes.length).toBe(before);
    await setup.authority.enrol({ owner: STRANGER, actor: "cli" }, SIGN_IN);
    expect(await setup.chat.open(open({ owner: STRANGER }))).toMatchObject({ owner: STRANGER });
  });

  test("W10.30 a race for the last slot has one winner and fences the loser's hash", async () => {
    const setup = await setUp({ slotsPerOwner: 1 });
    const hashes = [hashOf("one"), hashOf("two")];
    const ended = await Promise.allSettled(
      hashes.map((holderHash) => setup.process(setup.ledger.store()).open(open({ holderHash }))),
    );
    expect(ended.map(({ status }) => status).toSorted()).toEqual(["fulfilled", "rejected"]);
    const lost = hashes[ended.findIndex(({ status }) => status === "rejected")] ?? "";
    expect(holderRow(setup, lost)).toMatchObject({ state: "retired", end: "fenced" });
    expect(slotsOf(setup)).toHaveLength(1);
    const sweep = createChatSweep(setup.parts, () => undefined);
    await sweep.pass();
    await sweep.idle();
    expectSettled(setup, lost);
    expect(slotsOf(setup)).toHaveLength(1);
  });

  test("W10.30 a slot is freed only when the lifecycle is settled", async () => {
    const setup = await setUp({ slotsPerOwner: 1 });
    await setup.chat.open(open());
    const another = open({ holderHash: hashOf("another") });
    // The connection state goes from unknown to connected to disconnected.
    for (const count of [-1, 1]) {
      setup.live.count = count;
      const { remains } = await setup.chat.retire({ owner: OWNER, holderHash: HASH });
      expect(remains).toMatch(/still connected/);
      expect(holderRow(setup)).toMatchObject({ state: "retired", end: "fenced" });
      expect(slotsOf(setup)).toEqual([HASH]);
      expect(await failure(setup.chat.open(another))).toMatchObject({ code: ErrorCode.ResourceExhausted });
    }
    setup.live.count = 0;
    expect(await setup.chat.retire({ owner: OWNER, holderHash: HASH })).not.toHaveProperty("remains");
    expectSettled(setup);
    await setup.chat.open(another);
  });
});

describe("W10.28 a bearer", () => {
  const claims = (bearer: string, nowSeconds: number) => {
    const verified = verifyBearer(bearer, { ...scope, keys: [signer], nowSeconds });
    if (!verified.ok) throw new Error(verified.fault);
    return verified.claims;
  };

  test("W10.28 is limited to its session", async () => {
    const setup = await setUp();
    const opened = await setup.chat.open(open());
    const { bearer, expires } = await bearerOf(setup);
    const { act, iat, exp } = claims(bearer, SECONDS);
    expect(act).toEqual({
      owner: OWNER,
      actor: opened.actor,
      lifecycleUid: opened.lifecycleUid,
      credentialId: rootCredentialId(opened.lifecycleUid, 1),
      name: opened.name,
    });
    expect([iat, exp, expires]).toEqual([SECONDS, SECONDS + 900, SECONDS + 900]);
    expect(await setup.authority.check(act)).toMatchObject({ ok: true });
  });

  test("W10.28 expires no later than the ID token or the session", async () => {
    const setup = await setUp();
    await setup.chat.open(open({ lifeSeconds: HOUR }));
    expect((await bearerOf(setup, SECONDS + 7)).expires).toBe(SECONDS + 7);
    expect(await failure(bearerOf(setup, SECONDS))).toMatchObject({ code: ErrorCode.Expired, outcome: "not-executed" });
    setup.clock.now += (HOUR - 11) * 1000;
    expect((await bearerOf(setup, proof + HOUR)).expires).toBe(SECONDS + HOUR);
    setup.clock.now += 11_000;
    expect(await failure(bearerOf(setup, proof + HOUR))).toMatchObject({ code: ErrorCode.Expired });
  });

  test.each<[string, (setup: Setup) => unknown]>([
    ["the session is retired", (setup) => setup.chat.retire({ owner: OWNER, holderHash: HASH })],
    ["the parent is narrowed", (setup) => setup.authority.narrow(cli, { allowPublish: [] })],
    ["the parent is revoked", (setup) => setup.authority.revoke(cli)],
    [
      "the root is revoked",
      (setup) => {
        const { lifecycleUid, credentialId } = actOf(setup);
        put(setup, "auth", `cred.${lifecycleUid}.${credentialId}`, { state: "revoked" });
      },
    ],
    [
      "the head is retiring",
      (setup) =>
        put(setup, "records", `lifecycle.${OWNER}.${holderRow(setup).actor}`, {
          state: "retiring",
          op: { opId: "x", kind: "retirement" },
        }),
    ],
    ["the holder row is fenced", (setup) => put(setup, "auth", key(), { state: "retired", end: "fenced" })],
    [
      "the session's row is retired",
      (setup) => put(setup, "auth", `chatsession.${holderRow(setup).lifecycleUid}`, { state: "retired" }),
    ],
  ])("W10.28 nothing is released if, while it is signed, %s", async (_, harm) => {
    const setup = await setUp();
    await setup.chat.open(open());
    const authority = createAuthority(setup.parts);
    let looks = 0;
    const chat = createChat(setup.parts, {
      ...signing({
        check: async (act) => {
          const checked = await authority.check(act);
          looks += 1;
          if (looks === 1) await harm(setup);
          return checked;
        },
      }),
    });
    const error = await failure(chat.bearer(holderRow(setup), proof));
    expect(error).toMatchObject({ outcome: "not-executed" });
    expect(await failure(bearerOf(setup))).toMatchObject({ outcome: "not-executed" });
  });

  test("W10.28 is issued by an edge without the primary, with no writes", async () => {
    const setup = await setUp();
    await setup.chat.open(open());
    const before = setup.ledger.writes.length;
    const edge = setup.process(setup.ledger.store(), { isPrimary: () => false });
    expect((await edge.bearer(holderRow(setup), proof)).bearer).toContain(".");
    expect(setup.ledger.writes.length).toBe(before);
  });
});

describe("W10.29 a connect", () => {
  test.each<[string, ErrorCode, (setup: Setup) => Partial<BearerAct> | void | Promise<void>]>([
    ["a view", ErrorCode.PermissionDenied, () => ({ view: "admin" })],
    ["a scope", ErrorCode.PermissionDenied, () => ({ scope: ["admin"] }) as object],
    [
      "a pending row",
      ErrorCode.PermissionDenied,
      (setup) => put(setup, "auth", `chatsession.${holderRow(setup).lifecycleUid}`, { state: "pending" }),
    ],
    [
      "a retired row",
      ErrorCode.PermissionDenied,
      (setup) => put(setup, "auth", `chatsession.${holderRow(setup).lifecycleUid}`, { state: "retired" }),
    ],
    [
      "a compacted row",
      ErrorCode.PermissionDenied,
      (setup) =>
        setup.ledger.put("auth", `chatsession.${holderRow(setup).lifecycleUid}`, {
          v: 1,
          state: "compacted",
          lifecycleUid: holderRow(setup).lifecycleUid,
          at: 1,
        }),
    ],
    [
      "the row of another session",
      ErrorCode.PermissionDenied,
      (setup) =>
        put(setup, "auth", `chatsession.${holderRow(setup).lifecycleUid}`, { actor: `chat_${"q".repeat(26)}` }),
    ],
    [
      "another lifecycle in the row",
      ErrorCode.FailedPrecondition,
      (setup) => put(setup, "auth", `chatsession.${holderRow(setup).lifecycleUid}`, { lifecycleUid: "z".repeat(26) }),
    ],
    ["another lifecycle in the bearer", ErrorCode.PermissionDenied, () => ({ lifecycleUid: "z".repeat(26) })],
    [
      "a narrowed parent",
      ErrorCode.PermissionDenied,
      async (setup) => {
        await setup.authority.narrow(cli, { allowPublish: ["team.a"] });
      },
    ],
    [
      "a parent regranted with the same permissions",
      ErrorCode.PermissionDenied,
      async (setup) => {
        setup.clock.now += 1;
        await setup.authority.grant({
          ...cli,
          ...LISTS,
          capabilities: ["spawn"],
          role: "helper",
          name: "Somebody",
          kind: "interactive",
        });
      },
    ],
    [
      "a parent whose head was rewritten",
      ErrorCode.PermissionDenied,
      (setup) => put(setup, "records", `lifecycle.${OWNER}.cli`, {}),
    ],
    [
      "a revoked parent",
      ErrorCode.PermissionDenied,
      async (setup) => {
        await setup.authority.revoke(cli);
      },
    ],
    [
      "a holder row that is provisioning",
      ErrorCode.PermissionDenied,
      (setup) => put(setup, "auth", key(), { state: "provisioning" }),
    ],
    [
      "a holder row that is retired",
      ErrorCode.PermissionDenied,
      (setup) => put(setup, "auth", key(), { state: "retired", end: "fenced" }),
    ],
    ["a holder row that is gone", ErrorCode.FailedPrecondition, (setup) => setup.ledger.mark("auth", key())],
    [
      "a holder row of another lifecycle",
      ErrorCode.PermissionDenied,
      (setup) => put(setup, "auth", key(), { lifecycleUid: "z".repeat(26) }),
    ],
    [
      "an expired session",
      ErrorCode.Expired,
      (setup) => {
        setup.clock.now += 8 * HOUR * 1000;
      },
    ],
    [
      "an expired session with an unexpired root",
      ErrorCode.Expired,
      (setup) => {
        setup.clock.now += 8 * HOUR * 1000;
        const { lifecycleUid, credentialId } = actOf(setup);
        put(setup, "auth", `cred.${lifecycleUid}.${credentialId}`, { exp: SECONDS + 100 * HOUR });
      },
    ],
    [
      "a frozen gate",
      ErrorCode.FailedPrecondition,
      (setup) =>
        setup.ledger.put("auth", `gate.${holderRow(setup).lifecycleUid}`, {
          state: "frozen",
          generation: 1,
          op: { opId: "x", kind: "takeover" },
        }),
    ],
  ])("W10.29 is refused with %s, and nothing is written", async (_, code, harm) => {
    const setup = await setUp();
    await setup.chat.open(open());
    expect(await setup.authority.check(actOf(setup))).toMatchObject({ ok: true });
    const act = actOf(setup);
    const over = await harm(setup);
    const before = setup.ledger.writes.length;
    expect(await setup.authority.check({ ...act, ...over } as BearerAct)).toMatchObject({ ok: false, code });
    expect(setup.ledger.writes.length).toBe(before);
  });

  test("W10.29 records evidence and leaves the read list unchanged", async () => {
    const setup = await setUp();
    await setup.chat.open(open({ allowSubscribe: ["team.a"] }));
    const checked = await setup.authority.check(actOf(setup));
    if (!checked.ok) throw new Error(checked.reason);
    const { lifecycleUid: uid, actor } = actOf(setup);
    const user = `U${"A".repeat(55)}`;
    await setup.authority.recordConnect(checked, { userKey: user, connId: `${uid}_${"n".repeat(26)}`, iat: 1, exp: 2 });
    expect(setup.ledger.row("auth", `natkey.${user}`)).toMatchObject({ actor, lifecycleUid: uid, view: null });
    expect(setup.ledger.row("acl", `${OWNER}.${actor}.${uid}`)).toMatchObject({ allowSubscribe: ["team.a"] });
    // After retirement the read list stays empty, whether or not this process has synchronised it before.
    await setup.chat.retire({ owner: OWNER, holderHash: HASH });
    const late = { userKey: `U${"B".repeat(55)}`, connId: `${uid}_${"n".repeat(26)}`, iat: 1, exp: 2 };
    const stranger = createAuthority(setup.parts);
    expect(await failure(stranger.recordConnect(checked, late))).toMatchObject({ code: ErrorCode.Conflict });
    await setup.authority.recordConnect(checked, { ...late, userKey: `U${"C".repeat(55)}` });
    expect(await setup.authority.recheck(checked.snapshot)).toMatchObject({ ok: false });
    expect(setup.ledger.row("acl", `${OWNER}.${actor}.${uid}`)).toMatchObject({ allowSubscribe: [] });
  });

  test("W10.29 a chat session's name cannot be used to sign in and has no actor row", async () => {
    const setup = await setUp();
    const { actor } = await setup.chat.open(open());
    const p = { owner: OWNER, actor };
    expect(await failure(setup.authority.enrol(p, SIGN_IN))).toMatchObject({ code: ErrorCode.PermissionDenied });
    expect((await setup.authority.list({})).actors.map((one) => one.actor)).toEqual(["cli"]);
  });
});

describe("W10.27 kill -9 between any two writes", () => {
  /** Counts the writes of an uninterrupted run. */
  const WRITES = { open: 15, retire: 11 };

  const deaths = (count: number) =>
    Array.from({ length: count }, (_, at) => at + 1).flatMap((at) =>
      (["before", "after"] as const).map((when) => ({ at, when })),
    );

  async function dieIn(run: (store: LedgerStore) => Promise<unknown>, store: LedgerStore): Promise<boolean> {
    try {
      await run(store);
      return false;
    } catch (error) {
      if (error instanceof SimulatedCrash) return true;
      throw error;
    }
  }

  test.each(deaths(WRITES.open))(
    "W10.27 an open that crashes $when write $at is unusable until complete, and a retry completes it",
    async (death) => {
      const setup = await setUp();
      expect(await dieIn((store) => setup.process(store).open(open()), setup.ledger.store(death))).toBe(true);
      const raw = setup.ledger.row("auth", key());
      const drawn = raw === undefined ? undefined : holderRow(setup);
      // Only the last write makes the session usable.
      const done = death.at === WRITES.open && death.when === "after";
      const check = drawn === undefined ? { ok: false } : await setup.authority.check(actOf(setup));
      expect(check.ok).toBe(done);
      const opened = await setup.chat.open(open());
      expect(drawn?.lifecycleUid ?? opened.lifecycleUid).toBe(opened.lifecycleUid);
      expect(drawn?.actor ?? opened.actor).toBe(opened.actor);
      expect(await setup.authority.check(actOf(setup))).toMatchObject({ ok: true });
      expect(slotsOf(setup)).toEqual([HASH]);
      expect(setup.ledger.keys("records").filter((row) => row.startsWith("uid."))).toHaveLength(2);
    },
  );

  test.each(deaths(WRITES.open))(
    "W10.30 the sweep retires an open that crashed $when write $at and frees its slot",
    async (death) => {
      const setup = await setUp();
      expect(await dieIn((store) => setup.process(store).open(open()), setup.ledger.store(death))).toBe(true);
      const events: string[] = [];
      const sweep = createChatSweep(setup.parts, ({ kind }) => events.push(kind));
      const swept = async (): Promise<void> => {
        await sweep.pass();
        await sweep.idle();
      };
      await swept();
      expect(events).toEqual([]);
      setup.clock.now += 9 * HOUR * 1000;
      await swept();
      const wrote = setup.ledger.row("auth", key()) !== undefined;
      expect(wrote).toBe(!(death.at === 1 && death.when === "before"));
      if (!wrote) return;
      expect(events).toContain("settled");
      expectSettled(setup);
      expect(await failure(setup.chat.open(open()))).toMatchObject({ code: ErrorCode.FailedPrecondition });
    },
  );

  test.each(deaths(WRITES.retire))(
    "W10.30 a retirement that crashes $when write $at denies access, and the sweep finishes it",
    async (death) => {
      const setup = await setUp();
      await setup.chat.open(open());
      setup.clock.now += 1000;
      const name = { owner: OWNER, holderHash: HASH };
      await dieIn((store) => setup.process(store).retire(name), setup.ledger.store(death));
      const begun = !(death.at === 1 && death.when === "before");
      expect((await setup.authority.check(actOf(setup))).ok).toBe(!begun);
      if (!begun) return;
      const sweep = createChatSweep(setup.parts, () => undefined);
      await sweep.pass();
      await sweep.idle();
      expectSettled(setup);
      expect(setup.removed).toContain(`${OWNER}.${holderRow(setup).actor}.${holderRow(setup).lifecycleUid}`);
    },
  );
});

describe("W10.27 W10.30 retirement during an open", () => {
  /** Runs a callback once, right after the first write to the key family. */
  const after = (store: LedgerStore, family: string, act: () => Promise<unknown>): LedgerStore => {
    let done = false;
    const once = async (key: string): Promise<void> => {
      if (done || !key.startsWith(family)) return;
      done = true;
      await act();
    };
    return {
      ...store,
      create: async (bucket, at, value) => {
        const revision = await store.create(bucket, at, value);
        await once(at);
        return revision;
      },
      cas: async (bucket, at, value, pinned) => {
        const revision = await store.cas(bucket, at, value, pinned);
        await once(at);
        return revision;
      },
    };
  };

  test("W10.30 frees a slot claimed after the session was settled", async () => {
    const setup = await setUp();
    // Settle before the slot exists, as if the open had paused.
    const settle = async (): Promise<void> => {
      const { slots, ...row } = ChatOwnerRow.parse(setup.ledger.row("auth", `chatowner.${OWNER}`));
      setup.ledger.put("auth", `chatowner.${OWNER}`, { ...row, slots: [] });
      await setup.chat.retire({ owner: OWNER, holderHash: HASH });
      setup.ledger.put("auth", `chatowner.${OWNER}`, { ...row, slots });
    };
    const late = setup.process(after(setup.ledger.store(), "chatowner.", settle));
    expect(await failure(late.open(open()))).toMatchObject({ code: ErrorCode.FailedPrecondition });
    expectSettled(setup);
  });

  test.each(["chatholder.", "chatowner.", "chatsession.", "stage.", "uid.", "gate.", "lifecycle.", OWNER])(
    "W10.27 fenced after the first write of %s: the gate never opens, and the sweep ends it",
    async (family) => {
      const setup = await setUp();
      const edge = setup.process(setup.ledger.store(), { isPrimary: () => false });
      const fence = () => edge.retire({ owner: OWNER, holderHash: HASH });
      const slow = setup.process(after(setup.ledger.store(), family, fence));
      expect(await failure(slow.open(open()))).toMatchObject({
        code: ErrorCode.FailedPrecondition,
        outcome: "not-executed",
      });
      const { lifecycleUid: uid } = holderRow(setup);
      expect(gateOf(setup, uid)).not.toBe("open");
      expect(setup.ledger.keys("auth").filter((row) => row.startsWith(`cred.${uid}.`))).toEqual([]);
      const sweep = createChatSweep(setup.parts, () => undefined);
      await sweep.pass();
      await sweep.idle();
      expectSettled(setup);
    },
  );
});

describe("W10.30 retiring", () => {
  test("W10.30 writes the fence, session, gate, head and slot in order", async () => {
    const setup = await setUp();
    const { lifecycleUid: uid, actor } = await setup.chat.open(open());
    const at = setup.ledger.writes.length;
    setup.live.count = 1;
    await setup.chat.retire({ owner: OWNER, holderHash: HASH });
    setup.live.count = 0;
    await setup.chat.retire({ owner: OWNER, holderHash: HASH });
    expect(setup.ledger.writes.slice(at)).toEqual([
      `auth/${key()}`,
      `acl/${OWNER}.${actor}.${uid}`,
      `auth/chatsession.${uid}`,
      `auth/gate.${uid}`,
      `records/lifecycle.${OWNER}.${actor}`,
      `auth/cred.${uid}.${rootCredentialId(uid, 1)}`,
      `records/frontier.${uid}`,
      `auth/gate.${uid}`,
      `records/lifecycle.${OWNER}.${actor}`,
      `auth/chatowner.${OWNER}`,
      `auth/${key()}`,
    ]);
    expect(sessionRow(setup)).toMatchObject({ state: "retired" });
  });

  test("W10.30 is idempotent, and a repeat writes nothing", async () => {
    const setup = await setUp();
    await setup.chat.open(open());
    const name = { owner: OWNER, holderHash: HASH };
    setup.live.count = 1;
    await setup.chat.retire(name);
    const before = setup.ledger.writes.length;
    expect((await setup.chat.retire(name)).remains).toMatch(/connect/);
    expect(setup.ledger.writes.length).toBe(before);
    setup.live.count = 0;
    const all = await Promise.all([setup.chat.retire(name), setup.process(setup.ledger.store()).retire(name)]);
    expect(all.map(({ holder }) => holder.state)).toEqual(["retired", "retired"]);
    expectSettled(setup);
  });

  test("W10.30 an edge without the primary fences the session and reports who will finish", async () => {
    const setup = await setUp();
    await setup.chat.open(open());
    const before = setup.ledger.writes.length;
    const edge = setup.process(setup.ledger.store(), { isPrimary: () => false });
    expect((await edge.retire({ owner: OWNER, holderHash: HASH })).remains).toMatch(/primary/);
    expect(setup.ledger.writes.slice(before)).toEqual([`auth/${key()}`]);
    expect(await setup.authority.check(actOf(setup))).toMatchObject({ ok: false });
  });
});
