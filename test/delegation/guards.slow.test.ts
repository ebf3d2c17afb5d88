/** Guarded and priced commands, the signatures of their traits, and receipts. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, assert, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { endpointStateRows } from "../../cli/backup/endpoint-state.ts";
import { directPage } from "../../shared/core/broker/storage/reads.ts";
import { type Approval, approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { type Session, connect } from "../../shared/sdk/index.ts";
import type { Call } from "../../shared/endpoints/client/caller.ts";
import * as signing from "../../shared/delegation/client/index.ts";
import * as sdk from "../../shared/sdk/endpoint/index.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import type { TraitAttachment } from "../../shared/endpoints/contract/schema/traits.ts";
import { factFilter, submitterOf } from "../../shared/actions/contract/subjects.ts";
import { applyLimits } from "../../shared/delegation/contract/guards.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { aborted, collect } from "../support/endpoints/jobs-endpoint.ts";
import { runCommand } from "../support/programs/cli.ts";
import { failure, refusal } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";
import type { Minted } from "../support/spaces/clients.ts";

const { z } = sdk;
const [SHOP, POLICY, OTHER] = ["com.example.shop", "com.example.policy", "com.example.other"];
const Order = z.object({ id: z.string(), count: z.int().min(1).default(9) });
const shapes = { input: Order, output: Order };
const ephemeral = { class: "ephemeral", effect: "write", ...shapes } as const;
const guarded = sdk.guardedBy(POLICY, { timeoutMs: 60_000 });
const CLUSTER = sdk.defineCluster({
  urn: "com.example.shop.v1",
  revision: 1,
  commands: [
    { name: "quote", ...ephemeral, traits: [guarded] },
    sdk.defineAction({ name: "order", ...shapes, traits: [guarded] }),
    sdk.defineAction({ name: "rush", ...shapes, traits: [sdk.guardedBy(POLICY, { timeoutMs: 300 })] }),
    sdk.defineAction({ name: "buy", ...shapes, traits: [sdk.priced(5)] }),
    sdk.defineAction({ name: "flash", ...shapes, traits: [sdk.priced(5)], action: { readinessDeadlineMs: 200 } }),
  ],
});

let space: TestSpace;
let service: Minted;
let shop: sdk.Host;
let policy: sdk.Host;
let alice: Session;
let boss: Session;
let anchor: signing.Anchor;
const key = newKey("user");
const runs: string[] = [];
/** The guard's behaviour by order id. */
const rules = new Map<string, Parameters<typeof sdk.defineGuard>[0]>();

const call: Call = async (_, command, args) => ({ data: await space.call(command, args), instanceId: "", epoch: 0 });
const [traits, anchors] = [signing.traitsOf({ call, me: { space: "main" } }), signing.anchorsOf({ call })];
const login = ({ text }: Minted) =>
  ({ servers: [space.url], presence: false, credentials: { kind: "static", text } }) as const;
const member = async (actor: string, ...capabilities: string[]) =>
  connect(login(await space.mint({ actor, capabilities })));

function addAnchor({ publicKey }: signing.ArtifactKey, names = ["*"]): Promise<signing.Anchor> {
  const roles: signing.AnchorRole[] = ["traits", "obligations", "receipts", "payments"];
  const scope = Object.fromEntries(roles.map((role) => [role, names]));
  const period = { validFrom: 0, validTo: Math.ceil(Date.now() / 1000) + 3600 };
  return anchors.add({ keyId: signing.keyIdOf(publicKey), publicKey, owner: "test", roles, scope, ...period });
}

async function run<T extends { id: string }>(order: T): Promise<T> {
  runs.push(order.id);
  return order;
}

function hostShop(options: Partial<sdk.HostedEndpoint> = {}): Promise<sdk.Host> {
  const handlers = sdk.handlersOf(CLUSTER, { quote: run, order: run, rush: run, buy: run, flash: run });
  return sdk.hostEndpoint(login(service), {
    endpoint: SHOP,
    clusters: [CLUSTER],
    handlers,
    receiptKey: key,
    ...options,
  });
}

beforeAll(async () => {
  space = await startSpace();
  for (const endpoint of [SHOP, POLICY, OTHER]) await space.call("endpoint-assign", { endpoint, owner: "acme" });
  anchor = await addAnchor(key);
  const guard = sdk.defineGuard(
    (request, context) => rules.get(Order.parse(request.args).id)?.(request, context) ?? { decision: "allow" },
    { key },
  );
  const guardian = await space.mint({ actor: "policy", capabilities: ["serve"] });
  policy = await sdk.hostEndpoint(login(guardian), { endpoint: POLICY, ...guard });
  service = await space.mint({ actor: "shop", capabilities: ["serve", POLICY] });
  for (const trait of sdk.governedTraits(SHOP, [CLUSTER])) await traits.sign(trait, key);
  shop = await hostShop();
  [alice, boss] = [await member("alice", SHOP), await member("boss", "approve")];
});
afterAll(async () => {
  await Promise.all([shop.drain(), policy.drain(), alice.close(), boss.close()]);
  await space.stop();
});

const submit = (id: string, command = "order", auth?: string) =>
  alice.submit(SHOP, command, { id }, { id, ...(auth && { auth }) });
const order = async (id: string, command?: string, auth?: string) => (await submit(id, command, auth)).result();
const quote = async (id: string) => (await alice.endpoints.call(SHOP, "quote", { id }, { deadlineMs: 60_000 })).data;
const hold = (id: string, more: object = {}) => rules.set(id, () => ({ decision: "hold", reason: id, ...more }));
const findHold = async (id: string) => (await approvalsOf(boss).list()).find(({ approval }) => approval.prompt === id);
const reasonOf = async (work: Promise<unknown>) => signing.refusalReason(await failure(work));

async function held(id: string): Promise<Approval> {
  await until(`${id} is held`, async () => (await findHold(id)) !== undefined);
  expect(runs).not.toContain(id);
  const approval = await findHold(id);
  assert(approval);
  return approval;
}

async function expectDenied(
  id: string,
  work: Promise<unknown>,
  words: string,
  expected = "not-executed",
): Promise<string | undefined> {
  const { code, message, outcome, next } = await failure(work);
  expect([code, message, outcome]).toEqual(["permission-denied", expect.stringContaining(words), expected]);
  expect(runs).not.toContain(id);
  return next;
}

describe.each([
  ["call", quote],
  ["action", order],
])("a guarded %s", (kind, start) => {
  test("W136A.13 runs after an allow, within the guard's limits", async () => {
    const seen: unknown[] = [];
    rules.set(kind, (request) => {
      seen.push(request);
      return { decision: "allow", limits: { count: { max: 2 } } };
    });
    expect(await start(kind)).toEqual({ id: kind, count: 2 });
    expect(seen).toMatchObject([{ endpoint: SHOP, caller: { lifecycleUid: alice.me.uid }, args: { count: 9 } }]);
  });

  test.each<[string, () => unknown, string]>([
    ["denial", () => ({ decision: "deny", reason: "closed today" }), "closed today"],
    ["error", () => Promise.reject(new Error("bug")), "gave no decision"],
    ["unknown-answer", () => ({ decision: "yes" }), "gave no decision"],
    ["misspelled-limits", () => ({ decision: "allow", limit: {} }), "gave no decision"],
    ["limit-on-nothing", () => ({ decision: "allow", limits: { size: { max: 1 } } }), "args.size"],
    ["impossible-limit", () => ({ decision: "allow", limits: { count: { max: 0 } } }), "arguments invalid"],
    ["unanswered-hold", () => ({ decision: "hold", timeoutMs: 50 }), "nobody approved"],
  ])("W136A.13 does not run after the guard's %s", async (name, rule, words) => {
    const id = `${kind}-${name}`;
    rules.set(id, rule as () => sdk.GuardDecision);
    // Without a next step, the CLI would advise `cotal doctor`.
    expect(await expectDenied(id, start(id), words)).toEqual(expect.any(String));
  });

  test("W136A.13 waits among the approvals while it is held", async () => {
    const [yes, no] = [`${kind}-yes`, `${kind}-no`];
    for (const id of [yes, no]) hold(id, { limits: { count: { max: 3 } } });
    const [approved, refused] = [start(yes), expectDenied(no, start(no), "too many")];
    const approval = await held(yes);
    expect(approval.approval.details).toMatchObject({ args: { id: yes, count: 3 } });
    await approvalsOf(boss).approve(approval);
    await approvalsOf(boss).deny(await held(no), { note: "too many" });
    expect(await approved).toEqual({ id: yes, count: 3 });
    expect(await refused).toContain(`ask ${boss.me.id}`);
  });
});

test("W136A.13 limits never raise a number or add to a list", async () => {
  const names = fc.subarray(["a", "b", "c", "d"]);
  const property = fc.property(fc.integer(), fc.integer(), names, names, (count, max, list, only) => {
    const apply = () => applyLimits({ count, list, other: 1 }, { count: { max }, list: { only } });
    const common = only.filter((name) => list.includes(name));
    fc.pre(common.length > 0);
    expect(apply()).toEqual({ count: count < max ? count : max, list: common, other: 1 });
  });
  await fc.assert(property, { seed: 1 });
  expect(refusal(() => applyLimits({ list: ["a"] }, { list: { only: ["b"] } })).code).toBe("permission-denied");
});

test("W136A.13 an allow that comes after the timeout or a cancellation has no effect", async () => {
  const [asked, answer] = [Promise.withResolvers<void>(), Promise.withResolvers<sdk.GuardDecision>()];
  rules.set("late", () => answer.promise);
  rules.set("cancelled", () => {
    asked.resolve();
    return answer.promise.then(() => ({ decision: "hold", reason: "cancelled" }));
  });
  const goal = await submit("cancelled");
  await asked.promise;
  await expectDenied("late", order("late", "rush"), "gave no decision");
  answer.resolve({ decision: "allow" });
  const approval = await held("cancelled");
  expect((await failure(goal.resume({ checkpoint: approval.token }))).code).toBe("permission-denied");
  await expect.poll(goal.status).toMatchObject({ state: "waiting", approval: approval.id });
  await goal.cancel();
  expect((await goal.outcome()).state).toBe("cancelled");
  expect((await failure(goal.result())).outcome).toBe("not-executed");
  expect((await failure(approvalsOf(boss).approve(approval))).code).toBe("conflict");
  expect(runs.filter((id) => id === "late" || id === "cancelled")).toEqual([]);
});

test("PG.03 limits that were signed for another request, or changed, deny the command", async () => {
  const terms = { space: "main", requestDigest: "other", limits: {}, keyId: anchor.keyId };
  const replayed = signing.signArtifact(terms, key);
  for (const [reason, obligations] of Object.entries({ replayed, forged: { ...replayed, requestDigest: "this" } })) {
    rules.set(reason, () => ({ decision: "allow", obligations }));
    expect(await reasonOf(quote(reason))).toBe(reason);
    expect(runs).not.toContain(reason);
  }
});

test("PA.11 a trait needs a current signature for this version, and a release before it is dropped", async () => {
  const host = async (revision: number, ...declared: TraitAttachment[]) => {
    const commands = [{ name: "quote", ...ephemeral, traits: declared }];
    const clusters = [{ urn: "com.example.other.v1", revision, commands }];
    const hosted = await sdk.hostEndpoint(login(service), { endpoint: OTHER, clusters, handlers: { quote: run } });
    onTestFinished(hosted.drain);
    return hosted;
  };
  const [unguarded, first] = [await host(1), await host(2, guarded)];
  const renewal = { endpoint: OTHER, instanceId: unguarded.instanceId, epoch: unguarded.epoch, userKey: key.publicKey };
  expect((await failure(space.call("register", renewal, { as: service }))).message).toContain("lacks the trait");
  const bob = await member("bob", OTHER);
  onTestFinished(bob.close);
  await unguarded.drain();
  const ask = (id = "other") => bob.endpoints.call(OTHER, "quote", { id }, { deadlineMs: 60_000 });
  expect(await failure(ask())).toMatchObject({ outcome: "not-executed", details: [{ reason: "unsigned" }] });

  const [trait = expect.unreachable()] = await traits.list(OTHER);
  const [signer, narrow] = [newKey("user"), newKey("user")];
  expect(await reasonOf(traits.sign(trait, signer))).toBe("unknown-key");
  await Promise.all([addAnchor(signer), addAnchor(narrow, ["ai.cotal.*", SHOP])]);
  expect(await reasonOf(traits.sign(trait, narrow))).toBe("out-of-scope");
  expect(await reasonOf(signing.traitsOf({ call, me: { space: "lab" } }).sign(trait, signer))).toBe("foreign-space");
  await traits.sign(trait, signer);
  await ask();
  await first.drain();
  const second = await host(3, guarded, { urn: "com.example.slow", value: 1 });
  expect(await reasonOf(ask())).toBe("unsigned");
  for (const changed of await traits.list(OTHER)) await traits.sign(changed, signer);

  hold("revoked");
  const waiting = reasonOf(ask("revoked"));
  const approval = await held("revoked");
  await traits.release(trait, signer);
  await anchors.revoke(signing.keyIdOf(signer.publicKey));
  await approvalsOf(boss).approve(approval);
  expect(await waiting).toBe("revoked");

  const dropGuard = () => host(4, { urn: "com.example.slow", value: 1 });
  expect((await failure(dropGuard())).message).toContain("drops the governed trait");
  await traits.release(trait, key);
  await Promise.all([second.drain(), dropGuard()]);
  await ask();
  expect(await traits.list(OTHER)).toEqual([]);
  const saved = await collect(endpointStateRows(await space.store(), "main"));
  expect(saved.filter(({ subject }) => subject.includes(".trait.com_example_other."))).toHaveLength(1);
});

function pay(requestId: string, changes: object = {}, ttlMs?: number): string {
  const caller = { id: dotForm(alice.me.principal), lifecycleUid: alice.me.uid };
  const due = { space: "main", endpoint: SHOP, command: "buy", caller, requestId, price: 5 };
  return signing.signPayment({ ...due, ...changes }, key, ttlMs);
}

test.each<[signing.RefusalReason, (id: string) => string]>([
  ["malformed", () => "paid"],
  ["forged", (id) => pay(id, { price: 1 }).replace('"price":1', '"price":5')],
  ["mismatch", (id) => pay(id, { price: 1 })],
  ["expired", (id) => pay(id, {}, -5000)],
  ["replayed", () => pay("earlier")],
  ["wrong-holder", (id) => pay(id, { caller: { id: "a.b", lifecycleUid: "c" } })],
  ["foreign-space", (id) => pay(id, { space: "lab" })],
])("PG.01 PG.03 a payment proof is refused as %s", async (reason, proof) => {
  const id = `pay-${reason}`;
  expect(await reasonOf(order(id, "buy", proof(id)))).toBe(reason);
  expect(runs).not.toContain(id);
});

test("PG.01 a paid action runs, and its receipt verifies with the anchor alone", async () => {
  await expectDenied("unpaid", order("unpaid", "buy"), "costs 5");
  const refused = await alice.goals.open(SHOP, "unpaid").status();
  expect(signing.inspectReceipt(refused.receipt ?? "").outcome).toEqual({ ok: false, code: "permission-denied" });

  const verifyUnpaid = (requireSuccess: boolean) =>
    signing.verifyReceipt(refused.receipt ?? "", anchor, { space: "main", requireSuccess });
  expect(verifyUnpaid(false).requestId).toBe("unpaid");
  expect(refusal(() => verifyUnpaid(true)).message).toContain("its goal ended with permission-denied");

  const { receipt = "", data: result } = await (await submit("paid", "buy", pay("paid"))).outcome();
  const expected = { space: "main", args: { id: "paid" }, result, requireSuccess: true };
  const { sourceSeq, outcome, ts } = signing.verifyReceipt(receipt, anchor, expected);
  expect(outcome).toEqual({ ok: true });
  const reason = (text: string, anchorChanges: object, changes: object = {}) =>
    signing.refusalReason(
      refusal(() => signing.verifyReceipt(text, { ...anchor, ...anchorChanges }, { ...expected, ...changes })),
    );
  expect(reason(receipt.replace('"buy"', '"order"'), {})).toBe("forged");
  expect(reason(receipt, { revokedAt: 1 })).toBe("revoked");
  expect(reason(receipt, { validTo: Math.floor(ts / 1000) })).toBe("expired");
  expect(reason(receipt, {}, { space: "lab" })).toBe("foreign-space");
  expect([reason(receipt, {}, { args: {} }), reason(receipt, {}, { result: null })]).toEqual(["mismatch", "mismatch"]);

  const match = { endpoint: SHOP, submitter: submitterOf(alice.me), id: "paid" };
  const query = { filter: `${factFilter("main", "receipt", match)}.${sourceSeq}`, batch: 9 };
  const stored = async () => (await directPage(await space.store(), spaceNames("main").epf, query)).messages;
  await until("the receipt is on its own subject", async () => (await stored()).length > 0);
  expect((await stored()).map(({ data }) => Buffer.from(data).toString())).toEqual([receipt]);
  expect(await reasonOf(hostShop({ receiptKey: newKey("user") }))).toBe("unknown-key");
});

test("the CLI names cotal approve for a held goal, and can require that a receipt shows success", async () => {
  const file = (name: string, text = ""): string => {
    writeFileSync(join(space.state, name), text, { mode: 0o600 });
    return join(space.state, name);
  };
  const minted = await space.mint({ actor: "carol", capabilities: [SHOP] });
  const carol = await connect(login(minted));
  onTestFinished(carol.close);
  const creds = file("carol.creds", minted.text);
  const cotal = (...args: string[]) =>
    runCommand([...args, "--creds", creds, "--state", space.state, "--server", space.url]);

  hold("shown");
  const goal = await carol.submit(SHOP, "order", { id: "shown" }, { id: "shown" });
  const approval = await held("shown");
  await expect
    .poll(async () => (await cotal("goal", "show", "shown")).out)
    .toContain(`Waiting: shown (an approver answers with cotal approve ${approval.id})`);
  await approvalsOf(boss).approve(approval.id);

  const unpaid = await carol.submit(SHOP, "buy", { id: "free" });
  const verify = async (of: typeof goal, ...flags: string[]) =>
    (await cotal("receipt", "verify", file("receipt.json", (await of.outcome()).receipt), ...flags)).code;
  expect([
    await verify(unpaid),
    await verify(unpaid, "--require-success"),
    await verify(goal, "--require-success"),
  ]).toEqual([0, 1, 0]);
});

test("W133.06 the guard's call and the stored receipt have the submission's trace context", async () => {
  const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
  const trace = { traceparent, tracestate: "acme=1", baggage: "tenant=7" };
  let seen;
  rules.set("traced", (_, context) => ((seen = context), { decision: "allow" }));
  await (await alice.submit(SHOP, "order", { id: "traced" }, trace)).result();
  expect(seen).toMatchObject(trace);
  await (await alice.submit(SHOP, "buy", { id: "unpaid" }, { id: "traced", traceparent })).outcome();
  const query = { filter: "cotal.main.epf.*.receipt.*.*.*.traced.*", batch: 1 };
  const store = await space.store();
  const stored = async () => (await directPage(store, spaceNames("main").epf, query)).messages[0];
  await expect.poll(async () => (await stored())?.headers?.get("traceparent")).toBe(traceparent);
});

test("PG.01 the provisioner signs the receipt of a priced goal that it ends, and of no other", async () => {
  await shop.drain();
  const started = new Set<string>();
  const hang = ({ id }: { id: string }, { signal }: sdk.CallContext) => (started.add(id), aborted(signal));
  shop = await hostShop({
    handlers: sdk.handlersOf(CLUSTER, { quote: run, order: hang, rush: run, buy: hang, flash: hang }),
  });
  const terminate = async (id: string, command: string) => {
    const goal = await submit(id, command, pay(id));
    await until(`${id} has started`, () => started.has(id));
    await goal.cancel({ mode: "terminate" });
    return (await goal.outcome()).receipt;
  };
  const verified = async (id: string, text = "") => {
    const signer = await anchors.get(signing.inspectReceipt(text).signer.keyId);
    expect(signer).toMatchObject({ roles: ["receipts"], scope: { receipts: [SHOP] } });
    return signing.verifyReceipt(text, signer, { space: "main", args: { id } });
  };
  expect(await terminate("free", "order")).toBeUndefined();
  const text = await terminate("stopped", "buy");
  const { signer, sourceSeq, ...receipt } = await verified("stopped", text);
  expect(receipt).toMatchObject({
    requestId: "stopped",
    caller: { id: alice.me.id },
    instance: { id: expect.stringMatching(/\.provisioner$/) },
    outcome: { ok: false, code: "cancelled" },
  });
  const match = { endpoint: SHOP, submitter: submitterOf(alice.me), id: "stopped" };
  const query = { filter: `${factFilter("main", "receipt", match)}.${sourceSeq}`, batch: 9 };
  const { messages } = await directPage(await space.store(), spaceNames("main").epf, query);
  expect(messages.map(({ data }) => Buffer.from(data).toString())).toEqual([text]);

  await anchors.revoke(signer.keyId);
  const overdue = await (await submit("overdue", "flash", pay("overdue", { command: "flash" }))).outcome();
  const late = await verified("overdue", overdue.receipt);
  expect(late.outcome).toEqual({ ok: false, code: "deadline-exceeded" });
  expect(late.signer).not.toEqual(signer);
});

test("W136A.13 a hold outlasts its instance and the provisioner, and an allow does not", async () => {
  await shop.drain();
  const started = Promise.withResolvers<void>();
  const interrupted = (_: unknown, { signal }: sdk.CallContext): Promise<never> => {
    started.resolve();
    return aborted(signal);
  };
  shop = await hostShop({ handlers: { quote: run, order: interrupted, rush: run, buy: run, flash: run } });
  const ids = ["kept", "dropped", "held-call"];
  for (const id of ids) hold(id, { limits: { count: { max: 4 } } });
  const [kept, dropped, allowed] = [await submit("kept"), await submit("dropped"), await submit("allowed")];
  const heldCall = expectDenied("held-call", quote("held-call"), "nobody approved");
  await Promise.all([...ids.map(held), started.promise]);
  await shop.drain();
  await heldCall;
  expect(await findHold("held-call")).toBeUndefined();
  await approvalsOf(boss).deny(await held("dropped"), { note: "while down" });
  await space.provisioner.kill("SIGKILL");
  await space.provisioner.restart();

  rules.clear();
  rules.set("allowed", () => ({ decision: "deny", reason: "no longer" }));
  shop = await hostShop({ verifyPayment: async ({ price }, { auth }) => auth === `coupon ${JSON.stringify(price)}` });
  // The second attempt cannot tell how far the first one got.
  await expectDenied("allowed", allowed.result(), "no longer", "unknown");
  await expectDenied("dropped", dropped.result(), "while down", "unknown");
  await expect.poll(kept.status).toMatchObject({ state: "waiting", attempt: 2 });
  await approvalsOf(boss).approve(await held("kept"));
  expect(await kept.result()).toEqual({ id: "kept", count: 4 });

  await policy.drain();
  await expectDenied("unguarded", order("unguarded", "rush"), "gave no decision");
});

test("PG.01 the payment hook replaces the signed proof", async () => {
  await expectDenied("signed", order("signed", "buy", pay("signed")), "costs 5");
  expect(await order("coupon", "buy", "coupon 5")).toMatchObject({ id: "coupon" });
});
