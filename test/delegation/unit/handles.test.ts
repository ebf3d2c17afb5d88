/** Verifies, attenuates and revokes capability handles. */
import { verify } from "node:crypto";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { issue, redeem, revoke } from "../../../services/auth/delegation/handles.ts";
import { createHandleKeys } from "../../../services/auth/delegation/signers.ts";
import { connectionNameOf } from "../../../shared/delegation/server/delegations.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { type Principal, dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import type { Anchor } from "../../../shared/delegation/contract/anchors.ts";
import type { IssueArgs } from "../../../shared/delegation/contract/commands.ts";
import { excessOverParent } from "../../../shared/delegation/contract/handle-rights.ts";
import {
  type Handle,
  type HandleCommand,
  type HandleGrant,
  fullIdOf,
  leafOf,
  parseChain,
} from "../../../shared/delegation/contract/handles.ts";
import { refusalReason } from "../../../shared/delegation/contract/refusals.ts";
import { keyIdOf, signArtifact, verifyArtifact } from "../../../shared/delegation/client/artifacts.ts";
import { newKey, rawPublicKey } from "../../../shared/core/keys/keys.ts";
import { memoryDelegation } from "../support/memory-delegation.ts";
import { ECHO, INSTANCES, OTHER_OWNER, grantLists } from "../support/handle-grants.ts";
import { crashLoop } from "../../support/identity/memory-ledger.ts";
import { OWNER } from "../../support/identity/authority-dependencies.ts";
import { refusal } from "../../support/refusal.ts";

const grantsOf = (command: object): HandleGrant[] => [{ endpoint: ECHO, commands: [command as HandleCommand] }];
const idOf = (text: string): string => fullIdOf(leafOf(parseChain(text)));
const stop = { name: "stop", targetOwner: OWNER };

async function setUp() {
  const delegation = await memoryDelegation();
  const { deps, alice, bob } = delegation;
  const keyFor = createHandleKeys(deps);
  const lend = (from: Caller, to: Caller, args: Partial<IssueArgs> = {}) =>
    issue(deps, keyFor, from, { to: dotForm(to.principal), grants: grantsOf({ name: "say" }), ...args });
  const text = await lend(alice, bob);
  const [root] = parseChain(text);
  const use = (holder: Caller, chain: string | Handle[]) =>
    redeem(deps, holder, typeof chain === "string" ? chain : JSON.stringify(chain), newKey("user").publicKey).then(
      () => "accepted",
      refusalReason,
    );
  /** Signs whatever it is given, as the owner of an anchor could. */
  const sign = async (by: Caller, change: Partial<Handle>): Promise<Handle> => {
    const key = await keyFor(by, [ECHO]);
    return signArtifact({ ...root, id: "other", issuer: { keyId: keyIdOf(key.publicKey) }, ...change }, key);
  };
  return { ...delegation, lend, text, root, use, sign };
}

test("PG.02 PG.03 an artifact needs a signature over its canonical JSON, by a current anchor with its role and scope", () => {
  const key = newKey("user");
  const artifact = signArtifact({ space: "main", b: 1e21, a: "é" }, key);
  const jwk = { kty: "OKP", crv: "Ed25519", x: rawPublicKey(key.publicKey).toString("base64url") };
  expect(
    verify(
      null,
      Buffer.from('{"a":"é","b":1e+21,"space":"main"}'),
      { format: "jwk", key: jwk },
      Buffer.from(artifact.sig, "base64url"),
    ),
  ).toBe(true);
  const anchor: Anchor = {
    keyId: "k",
    publicKey: key.publicKey,
    owner: "acme",
    roles: ["receipts"],
    scope: { receipts: ["com.example.*"] },
    validFrom: 0,
    validTo: 200,
  };
  const check = { what: "it", space: "main", keyId: "k", role: "receipts", names: [ECHO], at: 100 } as const;
  expect(verifyArtifact(artifact, anchor, check)).toBe(anchor);
  const reason = (change: Partial<Anchor>) =>
    refusalReason(refusal(() => verifyArtifact(artifact, { ...anchor, ...change }, check)));
  expect(reason({ publicKey: newKey("user").publicKey })).toBe("forged");
  expect(reason({ revokedAt: 150 })).toBe("revoked");
  expect(reason({ validFrom: 199 })).toBe("not-yet-valid");
  expect(reason({ validTo: 100 })).toBe("expired");
  expect(reason({ roles: ["traits"] })).toBe("out-of-scope");
  expect(reason({ scope: {} })).toBe("out-of-scope");
  expect(reason({ scope: { receipts: ["com.exam.*", "com.example"] } })).toBe("out-of-scope");
});

test.for<[string, Partial<Handle>]>([
  ["accepted", { grants: grantsOf(stop) }],
  ["foreign-space", { space: "other" }],
  ["unknown-key", { issuer: { keyId: "nobody" } }],
  ["expired", { exp: 1 }],
  ["not-yet-valid", { nbf: 9e9 }],
  ["malformed", { sturdy: false }],
  ["malformed", { grants: grantsOf({ ...stop, authz: "any" }) }],
  ["malformed", { grants: grantsOf({ ...stop, targetActor: "bob" }) }],
  ["malformed", { grants: grantsOf({ ...stop, targetLifecycleUid: INSTANCES[0] }) }],
  ["malformed", { grants: grantsOf({ name: "stop", authz: "owner" }) }],
  ["malformed", { grants: [{ endpoint: "auth", commands: [{ name: "actor-grant" }] }] }],
  ["out-of-scope", { grants: [{ endpoint: "com.example.bank", commands: [{ name: "say" }] }] }],
  ["accepted", { grants: grantsOf({ ...stop, authz: "child" }) }],
  ["widened", { grants: grantsOf({ ...stop, authz: "ledger" }) }],
  ["widened", { grants: grantsOf({ ...stop, authz: "child", targetOwner: OTHER_OWNER }) }],
  ["widened", { grants: grantsOf({ ...stop, targetOwner: OTHER_OWNER }) }],
  ["expired", { grants: grantsOf({ ...stop, targetActor: "bob", targetLifecycleUid: INSTANCES[0] }) }],
])("W136H.01 W136H.04 a correctly signed handle is %s with %j", async ([reason, change]) => {
  const { use, sign, alice, bob } = await setUp();
  expect(await use(bob, [await sign(alice, change)])).toBe(reason);
});

test("W136H.04 a handle works only unchanged, and only for its holder's lifecycle", async () => {
  const { use, sign, root, alice, bob, carol, authority, enrol } = await setUp();
  expect(await use(bob, [{ ...root, exp: root.exp + 1 }])).toBe("forged");
  expect(await use(bob, [await sign(alice, { id: root.id, exp: root.exp + 1 })])).toBe("replayed");
  expect(await use(carol, [root])).toBe("wrong-holder");
  await authority.revoke(bob.principal);
  expect(await use(await enrol("bob"), [root])).toBe("expired");
});

test("W136H.05 a child must be signed by its parent's holder, stay within it, and be at most the eighth", async () => {
  const { use, sign, lend, root, text, bob, carol } = await setUp();
  const child = (by: Caller, change: Partial<Handle> = {}) =>
    sign(by, { parentDigest: canonicalDigest(root), ...change });
  expect(await use(bob, [root, await child(bob)])).toBe("accepted");
  expect(await use(bob, [await child(bob)])).toBe("forged");
  expect(await use(bob, [root, await child(carol)])).toBe("wrong-holder");
  for (const change of [{ exp: root.exp + 1 }, { nbf: 1 }, { grants: grantsOf({ name: "shout" }) }]) {
    expect(await use(bob, [root, await child(bob, change)])).toBe("widened");
  }
  let parent = text;
  for (let depth = 2; depth <= 8; depth += 1) parent = await lend(bob, bob, { parent });
  expect(await use(bob, parent)).toBe("accepted");
  expect(await lend(bob, bob, { parent }).catch(refusalReason)).toBe("too-deep");
});

/** Lists every concrete request that the grants allow. */
function requestsOf(grants: readonly HandleGrant[]): string[] {
  const paths = ["record.note.a", "record.note.b", "record.notes.a", "record.x.y", "event.x"].map((path) =>
    path.split("."),
  );
  return grants.flatMap(({ instanceId, commands, reads = [] }) => [
    ...(instanceId ? [instanceId] : [...INSTANCES, "another"]).flatMap((id) =>
      commands.map((command) => JSON.stringify([id, command])),
    ),
    ...paths
      .filter((path) => reads.some((read) => read.split(".").every((token, at) => token === path[at])))
      .map(String),
  ]);
}

test("W136H.05 an attenuation is accepted exactly if it allows no new request", async () => {
  const { root } = await setUp();
  const grants = grantLists([
    { name: "say" },
    { name: "stop" },
    stop,
    { ...stop, authz: "child" },
    { ...stop, targetOwner: OTHER_OWNER },
    { ...stop, targetActor: "bob", targetLifecycleUid: "b".repeat(26) },
  ]);
  let accepted = 0;
  await fc.assert(
    fc.property(grants, grants, (outer, inner) => {
      const isAccepted = excessOverParent({ ...root, grants: outer }, { ...root, grants: inner }) === undefined;
      accepted += Number(isAccepted);
      return isAccepted === requestsOf(inner).every((request) => requestsOf(outer).includes(request));
    }),
    { numRuns: 5000, seed: 24 },
  );
  expect(accepted).toBeGreaterThan(100);
});

test("W136H.06 a live handle ends with its holder's epoch, a sturdy one does not, and both have a maximum lifetime", async () => {
  const { use, lend, text, alice, bob, authority } = await setUp();
  const live = await lend(alice, bob, { live: true });
  expect(await use(bob, live)).toBe("accepted");
  expect(await lend(bob, bob, { parent: live, live: false }).catch(refusalReason)).toBe("widened");
  await authority.takeOver(bob.principal, bob.uid, undefined);
  expect([await use(bob, live), await use(bob, text)]).toEqual(["expired", "accepted"]);
  await expect(lend(alice, bob, { live: true, ttlSeconds: 86_401 })).rejects.toThrow("at most 24 hours");
  await expect(lend(alice, bob, { ttlSeconds: 31 * 86_400 })).rejects.toThrow("at most 720 hours");
});

test("W131L.03 a revocation before any write of a descendant's redemption refuses it or disconnects it", async () => {
  const outcomes: unknown[] = [];
  for (let at = 1; at <= 9; at += 1) {
    const { deps, lend, text, alice, bob, carol } = await setUp();
    const child = await lend(bob, carol, { parent: text });
    let [writes, isDisconnected] = [0, false];
    const endConnections = async ({ actor }: Principal) =>
      (isDisconnected = actor === connectionNameOf(`handle.${idOf(child)}`).actor);
    const cas: typeof deps.ledger.cas = async (...args) => {
      if (++writes === at) await revoke({ ...deps, endConnections }, alice, { id: idOf(text) });
      return deps.ledger.cas(...args);
    };
    const ledger: typeof deps.ledger = { ...deps.ledger, cas, create: (...args) => cas(...args, 0) };
    outcomes.push(
      await redeem({ ...deps, ledger }, carol, child, newKey("user").publicKey).then(
        () => (isDisconnected ? "disconnected" : "missed"),
        (error: Error) => (error.message.includes("revoked") ? "refused" : error),
      ),
    );
  }
  expect(new Set(outcomes)).toEqual(new Set(["refused", "disconnected"]));
});

test("a revocation fails until the holders are confirmed disconnected, and resumes after crashes", async () => {
  const { deps, depsOn, ledger, use, text, alice, bob } = await setUp();
  const args = { id: idOf(text) };
  await use(bob, text);
  const unconfirmed = crashLoop(ledger, "after", (store) =>
    revoke({ ...depsOn(store), endConnections: async () => false }, alice, args),
  );
  await expect(unconfirmed).rejects.toMatchObject({ code: "unavailable" });
  expect(await use(bob, text)).toBe("revoked");
  await revoke(deps, alice, args);
  expect(ledger.row("records", `delegations.${bob.uid}`)).toEqual({ entries: [] });
});
