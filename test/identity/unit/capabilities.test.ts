/** Capabilities in spaces with sign-in: grants, connects, ACL rows and delegation. */
import { decode } from "@nats-io/jwt";
import { describe, expect, test } from "vitest";
import type { Verdict } from "../../../services/auth/edge/admission.ts";
import type { Grant } from "../../../services/auth/authority/authority-type.ts";
import { createAuthority } from "../../../services/auth/authority/authority.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { ECHO, echoHead, headKey, headOf } from "../../support/identity/heads.ts";
import { type MemoryLedger, memoryLedger } from "../../support/identity/memory-ledger.ts";
import { EVERYTHING, OWNER, SIGN_IN, memoryAuthorityDeps } from "../../support/identity/authority-dependencies.ts";
import { failure } from "../../support/refusal.ts";
import { memoryViews } from "../support/memory-views.ts";

const alice = { owner: OWNER, actor: "alice" };
const ALL = [ECHO, `${ECHO}:audit@all`, "serve"];
const USER = `U${"A".repeat(55)}`;

const grant = (over: Partial<Grant> = {}): Grant => ({
  ...alice,
  ...EVERYTHING,
  name: "Alice",
  kind: "interactive",
  capabilities: ALL,
  ...over,
});

function setUp(ledger: MemoryLedger = memoryLedger(), around = (store: LedgerStore) => store) {
  ledger.put("records", headKey(ECHO), echoHead);
  const authority = createAuthority(memoryAuthorityDeps(around(ledger.store())));
  return { ledger, authority };
}

async function enrolled(over: Partial<Grant> = {}) {
  const made = setUp();
  const { actor, lifecycleUid } = await made.authority.grant(grant(over));
  const { uid, credentialId } = await made.authority.enrol({ owner: OWNER, actor }, SIGN_IN);
  const act = { owner: OWNER, actor, lifecycleUid: uid, credentialId };
  const acl = () => made.ledger.row("acl", `${OWNER}.${actor}.${lifecycleUid}`) as { capabilities?: string[] };
  const connect = async (userKey = USER) => {
    const checked = await made.authority.check(act);
    if (!checked.ok) throw new Error(checked.reason);
    await made.authority.recordConnect(checked, { userKey, connId: `${uid}_${"n".repeat(26)}`, iat: 1, exp: 2 });
  };
  return { ...made, act, acl, connect };
}

describe("a grant", () => {
  test("A.08 rejects an unknown capability, lists the valid ones and writes nothing", async () => {
    const { ledger, authority } = setUp();
    const before = ledger.writes.length;
    const error = await failure(authority.grant(grant({ capabilities: ["audit"] })));
    expect(error).toMatchObject({ code: ErrorCode.BadRequest, outcome: "not-executed" });
    expect(error.next).toContain("serve");
    expect(ledger.writes.length).toBe(before);
  });

  test("an existing row with an unknown capability stays valid and can be narrowed", async () => {
    const { ledger, authority } = await enrolled();
    const key = `actor.${OWNER}.alice`;
    ledger.put("auth", key, { ...(ledger.row("auth", key) as object), capabilities: ["audit", "serve"] });
    expect(await authority.narrow(alice, { capabilities: ["audit"] })).toMatchObject({ capabilities: ["audit"] });
  });

  test("narrowing can remove @all but cannot add another capability", async () => {
    const { authority } = await enrolled({ capabilities: [`${ECHO}@all`] });
    const wider = authority.narrow(alice, { capabilities: [`${ECHO}:audit`] });
    expect(await failure(wider)).toMatchObject({ code: ErrorCode.FailedPrecondition });
    expect(await authority.narrow(alice, { capabilities: [ECHO] })).toMatchObject({ capabilities: [ECHO] });
    expect(await failure(authority.narrow(alice, { capabilities: [`${ECHO}@all`] }))).toMatchObject({
      code: ErrorCode.FailedPrecondition,
    });
  });

  test.each([
    [`${ECHO}@all`, true],
    [ECHO, true],
    [`${ECHO}:audit`, false],
    ["com.example.job", false],
    ["serve", false],
  ])(`W9.04 a child of a holder of ${ECHO}@all is granted %s: %s`, async (capability, granted) => {
    const { authority } = await enrolled({ capabilities: [`${ECHO}@all`] });
    const child = authority.grant(grant({ actor: "child", parent: alice, capabilities: [capability] }));
    const ended = await child.then(
      () => "granted",
      (error: unknown) => (error as { code: string }).code,
    );
    expect(ended).toBe(granted ? "granted" : ErrorCode.PermissionDenied);
  });
});

describe("a connect", () => {
  test("PD.06 allows only the commands in the current governance heads", async () => {
    const { ledger, authority, act } = await enrolled();
    const opened = async () => {
      const checked = await authority.check(act);
      return checked.ok ? checked.allowed.commands.map(({ command }) => command) : checked.reason;
    };
    expect(await authority.check(act)).toMatchObject({ ok: true, allowed: { serves: true } });
    expect(await opened()).toEqual(["log", "say", "stop"]);
    ledger.put("records", headKey(ECHO), headOf(ECHO, [{ command: "say", capability: "other" }, { command: "new" }]));
    expect(await opened()).toEqual(["new"]);
  });

  test("an unregistered endpoint grants nothing and does not block the connect", async () => {
    const { authority, act } = await enrolled({ capabilities: ["com.example.none@all"] });
    expect(await authority.check(act)).toMatchObject({ ok: true, allowed: { commands: [], serves: false } });
  });

  test("a corrupt head denies only actors that have a capability for it", async () => {
    const { ledger, authority, act } = await enrolled();
    ledger.put("records", headKey(ECHO), { ...echoHead, more: 1 });
    const refused = await authority.check(act);
    expect(refused).toMatchObject({ ok: false, code: ErrorCode.FailedPrecondition });
    expect(refused).toMatchObject({ reason: expect.stringContaining("govern.com_example_echo") as unknown });
    await authority.grant(grant({ actor: "bob", capabilities: ["serve", "com.example.job"] }));
    const { uid, credentialId } = await authority.enrol({ owner: OWNER, actor: "bob" }, SIGN_IN);
    const bob = { owner: OWNER, actor: "bob", lifecycleUid: uid, credentialId };
    expect(await authority.check(bob)).toMatchObject({ ok: true, allowed: { serves: true } });
  });

  test("W131L.11 reads heads only for endpoint capabilities, and never in the recheck", async () => {
    const read: string[] = [];
    const watching = (store: LedgerStore): LedgerStore => ({
      ...store,
      read: (bucket, key) => (read.push(`${bucket} ${key.split(".", 1)[0]}`), store.read(bucket, key)),
    });
    const { authority } = setUp(memoryLedger(), watching);
    const actOf = async (capabilities: readonly string[]) => {
      await authority.grant(grant({ capabilities }));
      const { uid, credentialId } = await authority.enrol(alice, SIGN_IN);
      return { ...alice, lifecycleUid: uid, credentialId };
    };
    const rows = ["auth actor", "auth cred", "auth gate", "records lifecycle", "records servicepolicy"];
    const words = await actOf(["serve", "spawn"]);
    read.length = 0;
    await authority.check(words);
    // The reservation is immutable, so it is read once per lifecycle.
    expect(read.toSorted()).toEqual([...rows, "records uid"]);
    read.length = 0;
    await authority.check(words);
    expect(read.toSorted()).toEqual(rows);
    const named = await actOf(ALL);
    read.length = 0;
    const checked = await authority.check(named);
    expect(read.toSorted()).toEqual([...rows, "records govern"].toSorted());
    read.length = 0;
    if (checked.ok) await authority.recheck(checked.snapshot);
    expect(read.toSorted()).toEqual(["auth actor", "auth cred", "auth gate"]);
    // A view has no agent capabilities, so no head is read.
    const viewed = await actOf([...ALL, "admin"]);
    read.length = 0;
    const none = { commands: [], serves: false };
    expect(await authority.check({ ...viewed, view: "admin" })).toMatchObject({ ok: true, allowed: none });
    expect(read.toSorted()).toEqual(rows);
  });
});

test("a removed role leaves the ACL row immediately, so that senders do not count the actor as a holder", async () => {
  const { authority, acl } = await enrolled({ role: "review" });
  await authority.narrow(alice, { capabilities: [ECHO] });
  expect(acl()).toHaveProperty("role", "review");
  await authority.narrow(alice, { role: "" });
  expect(acl()).not.toHaveProperty("role");
});

describe("W9.18 capabilities in the ACL row", () => {
  test("are set at enrolment, narrowed immediately and widened at the next connect", async () => {
    const { authority, acl, connect } = await enrolled({ capabilities: [ECHO, "serve"] });
    expect(acl().capabilities).toEqual([ECHO, "serve"]);
    await authority.grant(grant({ capabilities: [`${ECHO}@all`, "purge", "serve"] }));
    expect(acl().capabilities).toEqual([ECHO, "serve"]);
    await connect();
    expect(acl().capabilities).toEqual([`${ECHO}@all`, "purge", "serve"]);
    await authority.narrow(alice, { capabilities: [ECHO] });
    expect(acl().capabilities).toEqual([ECHO]);
    await authority.narrow(alice, { capabilities: [] });
    expect(acl()).not.toHaveProperty("capabilities");
  });

  test("are added to an older row at the next connect", async () => {
    const { ledger, act, acl, authority, connect } = await enrolled();
    const key = `${OWNER}.alice.${act.lifecycleUid}`;
    const { capabilities: _, ...old } = acl();
    ledger.put("acl", key, old);
    await authority.narrow(alice, { capabilities: [ECHO] });
    expect(acl()).not.toHaveProperty("capabilities");
    await connect();
    expect(acl().capabilities).toEqual([ECHO]);
  });

  test("are not restored by a connect authorised before a narrowing", async () => {
    const { authority, act, acl } = await enrolled({ capabilities: [ECHO] });
    await authority.grant(grant({ capabilities: ALL }));
    const checked = await authority.check(act);
    if (!checked.ok) throw new Error(checked.reason);
    await authority.narrow(alice, { capabilities: ["serve"] });
    const late = authority.recordConnect(checked, {
      userKey: USER,
      connId: `${act.lifecycleUid}_${"n".repeat(26)}`,
      iat: 1,
      exp: 2,
    });
    expect(await failure(late)).toMatchObject({ code: ErrorCode.Conflict });
    expect(acl()).not.toHaveProperty("capabilities");
  });

  test("are cleared on revocation", async () => {
    const { authority, acl } = await enrolled();
    await authority.revoke(alice);
    expect(acl()).not.toHaveProperty("capabilities");
  });

  test("are not rewritten if unchanged", async () => {
    const { ledger, connect } = await enrolled();
    const before = ledger.writes.length;
    await connect();
    expect(ledger.writes.slice(before)).toEqual([`auth/natkey.${USER}`]);
  });
});

describe("W10.05 the JWT that the callout mints", () => {
  const rows = (verdict: Verdict): string[] => {
    if (verdict.kind !== "allow") throw new Error(JSON.stringify(verdict.denial));
    const { pub } = decode<{ pub: { allow: string[] } }>(verdict.userJwt).nats as { pub: { allow: string[] } };
    return pub.allow.filter((entry) => /\.ep\.(one|all|inst)\.com_/.test(entry) || entry.includes(".register."));
  };
  const signedIn = async (capabilities: readonly string[], view?: string) => {
    const auth = await memoryViews();
    auth.ledger.put("records", headKey(ECHO), echoHead);
    const { lifecycleUid, actor, owner } = await auth.grant("cli", { capabilities });
    const idToken = await auth.token();
    const { bearer } = await auth.bearer({ actor, idToken, ...(view === undefined ? {} : { view }) });
    return { auth, bearer, owner, me: `${owner}.${actor}.${lifecycleUid}` };
  };

  test("W132.08 PD.06 carries a row for each command in each mode that a capability gives, with the ledger's UID", async () => {
    const { auth, bearer, owner, me } = await signedIn([`${ECHO}@all`, "serve"]);
    expect(rows(await auth.connect(bearer))).toEqual([
      `cotal.main.ep.one.com_example_echo.say.${me}.*`,
      `cotal.main.ep.all.com_example_echo.say.${me}.*`,
      `cotal.main.ep.one.com_example_echo.stop.self.${me}.*`,
      ...["owner", "child", "ledger"].map((mode) => `cotal.main.ep.one.com_example_echo.stop.${mode}.${owner}.${me}.*`),
      `cotal.main.ep.one.provisioner.register.${me}.*`,
      ...["say", "describe", ...["child", "ledger", "owner"].map((mode) => `stop.${mode}.${owner}`), "stop.self"].map(
        (command) => `cotal.main.ep.inst.com_example_echo.*.${command}.${me}.*`,
      ),
    ]);
  });

  test("reflects a narrowing at the next connect with the same token", async () => {
    const { auth, bearer, owner } = await signedIn([`${ECHO}@all`, "serve"]);
    await auth.authority.narrow({ owner, actor: "cli" }, { capabilities: [] });
    expect(rows(await auth.connect(bearer))).toEqual([]);
  });

  test("W10.09 has no capabilities for a view", async () => {
    const { auth, bearer } = await signedIn([`${ECHO}@all`, "admin", "serve"], "admin");
    const verdict = await auth.connect(bearer);
    expect(verdict.kind).toBe("allow");
    expect(rows(verdict)).toEqual([]);
  });

  test("PD.12 is denied before evidence is written if its endpoints outgrow the size limit", async () => {
    const { auth, bearer } = await signedIn([ECHO]);
    const commands = Array.from({ length: 200 }, (_, at) => ({ command: `command-${at}` }));
    auth.ledger.put("records", headKey(ECHO), headOf(ECHO, commands));
    const before = auth.ledger.writes.length;
    const verdict = await auth.connect(bearer);
    expect(verdict).toMatchObject({ kind: "deny" });
    expect(JSON.stringify(verdict)).toMatch(/16384/);
    expect(auth.ledger.writes.length).toBe(before);
    const error = await failure(auth.grant("other", { capabilities: [ECHO] }));
    expect(error).toMatchObject({ code: ErrorCode.ResourceExhausted });
    expect(auth.ledger.writes.length).toBe(before);
  });
});
