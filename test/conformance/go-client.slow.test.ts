/** The interoperability scenario of §12 between the SDK and examples/go-client, which uses only stock nats.go. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { execa } from "execa";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import type { InboxItem, SessionOptions } from "../../shared/sdk/index.ts";
import { type LocalSpace, createLocalSpace } from "../support/spaces/local-space.ts";
import { printed } from "../support/harness/printed.ts";
import { until } from "../support/until.ts";
import {
  defineAction,
  defineCluster,
  guardedBy,
  handlersOf,
  hostEndpoint,
  z,
} from "../../shared/sdk/endpoint/index.ts";
import { keyFromSeed, keyIdOf } from "../../shared/delegation/client/index.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { personaText } from "../support/spaces/managed-space.ts";

const GO = process.env["GO_BIN"] ?? "go";
const hasGo = spawnSync(GO, ["version"]).status === 0;
const NO_COPIES = "an open space stores no copies for offline members";
/** Longer than the ack wait, after which a message that went to a closed connection is delivered again. */
const WAIT_MS = 90_000;
const CHANNEL = "team.backend";

type Mode = "open" | "static" | "user";
type GoEvent = Record<string, unknown>;
type Login = { readonly flags: string[]; readonly sdk: Omit<SessionOptions, "servers"> };

/** Step 1: gives an actor the channel and a role, and returns how each kind of client logs in as it. */
async function provision(
  space: LocalSpace,
  mode: Mode,
  actor: string,
  role?: string,
  capabilities: string[] = [],
): Promise<Login> {
  if (mode === "open") {
    const flags = ["-actor", actor, ...(role === undefined ? [] : ["-role", role])];
    return { flags, sdk: { credentials: { kind: "open", actor }, ...(role && { role }) } };
  }
  const rights = ["--subscribe", CHANNEL, "--publish", CHANNEL, ...(role === undefined ? [] : ["--role", role])];
  rights.push(...capabilities.flatMap((capability) => ["--capability", capability]));
  if (mode === "static") {
    const file = join(space.state, `${actor}.creds`);
    await space.json("mint", "--owner", "acme", "--actor", actor, ...rights, "--out", file);
    return { flags: ["-creds", file], sdk: { credentials: { kind: "static", file } } };
  }
  await space.json("actor", "grant", actor, ...rights);
  const flags = ["-actor", actor, "-exchange", join(space.state, "run", "exchange-main.json")];
  return { flags, sdk: { credentials: signedIn({ actor, space: "main", state: space.state }), ...(role && { role }) } };
}

async function startGo(program: string, space: LocalSpace, { flags }: Login) {
  const child = spawn(program, ["-server", space.url, ...flags]);
  const closed = once(child, "close");
  onTestFinished(() => void child.kill("SIGKILL"));
  const events: GoEvent[] = [];
  let errors = "";
  child.stderr.on("data", (chunk: Buffer) => (errors += chunk.toString()));
  createInterface(child.stdout).on("line", (line) => events.push(JSON.parse(line) as GoEvent));
  /** Waits for an event that has these fields. */
  const next = async (fields: GoEvent, from = 0): Promise<GoEvent> => {
    const find = () =>
      events.slice(from).find((event) => Object.keys(fields).every((key) => event[key] === fields[key]));
    await until(JSON.stringify(fields), () => find() !== undefined || `${JSON.stringify(events)} ${errors}`, WAIT_MS);
    return find() ?? {};
  };
  const { id } = await next({ event: "ready" });
  return {
    id: String(id),
    next,
    messages: (kind: string) => events.filter((event) => event["kind"] === kind),
    /** Sends a command, and returns the event of that name which follows. */
    run: (line: string, event: string): Promise<GoEvent> => {
      child.stdin.write(`${line}\n`);
      return next({ event }, events.length);
    },
    stop: async (): Promise<unknown> => {
      child.stdin.end();
      const [code] = await closed;
      printed("go-client", `${JSON.stringify(events)}\n${errors}`);
      return code;
    },
  };
}

type GoClient = Awaited<ReturnType<typeof startGo>>;

async function startSdk(space: LocalSpace, { sdk }: Login) {
  const session = await space.sessions.own(sdk);
  const items: InboxItem[] = [];
  await session.listen();
  session.onItem((item) => void items.push(item));
  const next = async (text: string): Promise<InboxItem | undefined> => {
    await until(`the SDK receives ${text}`, () => items.some((item) => item.text === text));
    return items.find((item) => item.text === text);
  };
  return { session, id: session.me.id, items, next };
}

/** Each side serves an endpoint that the other uses. */
async function expectEndpoints(program: string, space: LocalSpace, mode: Mode): Promise<void> {
  const [inGo, inSdk] = ["com.example.go", "com.example.sdk"];
  const hostLogin = await provision(space, mode, "host", undefined, ["serve"]);
  const server = await startGo(program, space, hostLogin);
  const owner = mode === "static" ? "acme" : server.id.split(".")[0];
  if (mode !== "open") for (const endpoint of [inGo, inSdk]) await space.call("endpoint-assign", { endpoint, owner });
  const instance = String((await server.run(`serve ${inGo}`, "serving"))["instanceId"]);
  const cluster = defineCluster({
    urn: `${inSdk}.v1`,
    revision: 1,
    commands: [defineAction({ name: "deploy", input: z.string(), output: z.string() })],
  });
  const handlers = handlersOf(cluster, {
    deploy: async (version, { progress, checkpoint }) => {
      await progress("built");
      await checkpoint("release", { timeoutMs: 600_000 });
      return `released ${version}`;
    },
  });
  const host = await hostEndpoint(
    { ...hostLogin.sdk, servers: [space.url] },
    { endpoint: inSdk, clusters: [cluster], handlers },
  );

  const login = await provision(space, mode, "user", undefined, [inGo, `${inGo}:worker`, inSdk]);
  const [go, session] = [await startGo(program, space, login), await space.sessions.own(login.sdk)];
  expect(await session.endpoints.call(inGo, "upper", "a call")).toMatchObject({ data: "A CALL" });
  const as = mode === "static" ? ["--creds", login.flags[1]] : ["--as", "user"];
  expect(
    JSON.stringify(await space.json("call", inGo, "upper", "--args", '"one instance"', "--instance", instance, ...as)),
  ).toContain("ONE INSTANCE");
  expect(await (await session.submit(inGo, "upper-action", "an action")).result()).toBe("AN ACTION");

  const { id: item } = await go.run(`submit ${inGo} upper-pool "an item"`, "accepted");
  expect(await go.run(`work ${inGo} upper-pool`, "committed")).toMatchObject({ state: "succeeded" });
  expect(await go.next({ event: "result", id: item })).toMatchObject({
    result: { state: "succeeded", data: "AN ITEM" },
  });

  const { id, data } = await go.run(`submit ${inSdk} deploy "1.2"`, "waiting");
  expect(await go.next({ event: "progress", id })).toMatchObject({ data: "built" });
  expect(await go.run(`call ${inSdk} resume {"token":"${data.checkpoint}"}`, "result")).toMatchObject({
    id,
    result: { data: "released 1.2" },
  });
  const second = await go.run(`submit ${inSdk} deploy "1.3"`, "waiting");
  expect(await go.run(`call ${inSdk} cancel ${JSON.stringify({ goalId: second.id })}`, "result")).toMatchObject({
    result: { state: "cancelled" },
  });
  for (const line of [`submit ${inSdk} deploy 5`, `call ${inGo} upper 5`])
    expect((await go.run(line, "error"))["message"]).toMatch(/^bad-request/);
  await host.drain();
  if (mode === "user") await expectDelegation(program, space, go, inGo);
  expect([await go.stop(), await server.stop()]).toEqual([1, 0]);
}

/** `lender` may call `inGo`, an endpoint that another Go process serves. */
async function expectDelegation(program: string, space: LocalSpace, lender: GoClient, inGo: string): Promise<void> {
  const shop = "com.example.shop";
  const keyFile = join(space.state, "shop.key");
  await space.json("endpoint", "assign", shop, "--owner", "me");
  await space.json("anchor", "add", "--key", keyFile, "--role", "traits,receipts", "--scope", `ai.cotal.*,${shop}`);
  const receiptKey = keyFromSeed(readFileSync(keyFile, "utf8"));
  const traits = [guardedBy(inGo, { timeoutMs: 60_000 })];
  const shout = defineAction({ name: "shout", input: z.string(), output: z.string(), traits });
  const cluster = defineCluster({ urn: `${shop}.v1`, revision: 1, commands: [shout] });
  const shouted: string[] = [];
  const handlers = handlersOf(cluster, { shout: async (text) => (shouted.push(text), `${text}!`) });
  const { sdk } = await provision(space, "user", "shop", undefined, ["serve", inGo]);
  const host = await hostEndpoint(
    { ...sdk, servers: [space.url] },
    { endpoint: shop, clusters: [cluster], handlers, receiptKey },
  );
  await space.json("trait", "sign", shop, "--key", keyFile);
  const go = await startGo(program, space, await provision(space, "user", "buyer", undefined, [shop]));
  const errorOf = async (line: string, client = go) => (await client.run(line, "error"))["message"];

  // The buyer has no capability for the lent command, and so cannot lend it either.
  expect(await errorOf(`lend ${inGo} upper ${lender.id}`)).toMatch(/^permission-denied/);
  const handle = String((await lender.run(`lend ${inGo} upper ${go.id}`, "handle"))["handle"]);
  expect(await go.run(`redeem ${inGo} upper ${handle} "lent"`, "reply")).toMatchObject({ data: "LENT" });
  expect(await errorOf(`redeem ${inGo} upper ${handle} "stolen"`, lender)).toMatch(/^permission-denied/);
  const [{ id, issuer }] = JSON.parse(handle);
  await lender.run(`call auth handle-revoke {"id":"${issuer.keyId}.${id}"}`, "reply");
  expect(await errorOf(`redeem ${inGo} upper ${handle} "revoked"`)).toMatch(/^expired/);

  // Go is the guard of the SDK's action, and verifies that action's receipts.
  const text = "<fish & chips> ✓";
  const { result: allowed } = await go.run(`submit ${shop} shout "${text}"`, "result");
  const { result: denied } = await go.run(`submit ${shop} shout "a secret"`, "result");
  expect(denied.error.message).toContain("only a text without secrets is allowed");
  expect(shouted).toEqual([text]);
  const verify = (change: object = {}) =>
    `verify ${shop} shout ${JSON.stringify({ receipt: allowed.receipt, args: text, result: `${text}!`, ...change })}`;
  expect(await go.run(verify(), "verified")).toMatchObject({ caller: go.id });
  expect(await errorOf(verify({ args: "other" }))).toContain("other arguments");
  expect(await errorOf(verify({ result: "other" }))).toContain("another result");
  expect(await errorOf(verify({ receipt: denied.receipt, args: "a secret" }))).toContain("did not succeed");
  const forged = denied.receipt.replace('"ok":false', '"ok":true');
  expect(await errorOf(verify({ receipt: forged, args: "a secret" }))).toContain("does not match its signature");
  await space.json("anchor", "revoke", keyIdOf(receiptKey.publicKey));
  expect(await errorOf(verify())).toContain("revoked");
  await host.drain();
  expect(await go.stop()).toBe(1);
}

async function expectAgentsAndRuns(program: string, space: LocalSpace): Promise<void> {
  const go = await startGo(program, space, await provision(space, "user", "lead", undefined, ["spawn", "run"]));
  const { result } = await go.run('submit manager spawn {"persona":"helper"}', "result");
  expect(result).toMatchObject({ state: "succeeded", data: { name: "helper" } });
  expect(await go.run('submit manager turn {"agent":{"name":"helper"},"prompt":"Hello"}', "result")).toMatchObject({
    result: { state: "succeeded" },
  });
  const { data } = await go.run(
    'call workflow run-start {"source":"cotal.output(cotal.input + 1);","input":41,"key":"first"}',
    "reply",
  );
  const show = async () =>
    (await go.run(`call workflow run-show {"runId":"${data.runId}","waitMs":5000}`, "reply")).data;
  await expect.poll(show, { timeout: WAIT_MS }).toMatchObject({ state: "completed", output: 42 });
  expect(await go.stop()).toBe(0);
}

// In CI, a missing Go fails the build below.
describe.runIf(hasGo || process.env["CI"] === "true")("the Go client", () => {
  let folder: string;
  let program: string;
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "cotal-go-"));
    program = join(folder, "go-client");
    writeFileSync(join(folder, "helper.md"), personaText("agent: scripted"));
    // The example has no go.sum, so Go must be allowed to write one.
    const cwd = join(import.meta.dirname, "..", "..", "examples", "go-client");
    await execa(GO, ["build", "-o", program, "."], { cwd, env: { GOFLAGS: "-mod=mod" } });
  }, 600_000);
  afterAll(() => rmSync(folder, { recursive: true }));

  test.each(["open", "static", "user"] as const)("W12.04: interoperates with the SDK: auth %s", async (mode) => {
    const space = await createLocalSpace();
    onTestFinished(() => space.stop());
    const withAgents = ["--personas", folder, withDaemons("manager", "workflow")];
    await space.up(["--auth", mode, ...(mode === "user" ? withAgents : [])], { COTAL_MANAGER_WORKSPACE: folder });
    // `cotal up` returns only when `describe` works.
    expect(await space.call("describe", undefined, { endpoint: "delivery" })).toMatchObject({ endpoint: "delivery" });
    await space.audit();

    // Steps 1 to 3: connect, write presence and join.
    const bobLogin = await provision(space, mode, "bob", "reviewer");
    const alice = await startSdk(space, await provision(space, mode, "alice", "planner"));
    const bob = await startGo(program, space, bobLogin);
    await alice.session.join(CHANNEL);
    const delivery = mode === "open" ? { delivery: "live", shortfall: NO_COPIES } : { delivery: "durable" };
    expect(await bob.run(`join ${CHANNEL}`, "joined")).toEqual({ event: "joined", channel: CHANNEL, ...delivery });
    await until("each sees the other online", async () => {
      const peers = (await bob.run("who", "roster"))["peers"] as Record<string, string>;
      const roster = await alice.session.roster();
      return peers[alice.id] === "idle" && roster.some(({ id, status }) => id === bob.id && status === "idle");
    });

    // Steps 4 to 6, in both directions.
    await alice.session.send(CHANNEL, "post from the SDK");
    await alice.session.dm(bob.id, "dm from the SDK");
    const asked = await alice.session.ask("reviewer", "request from the SDK");
    const fromAlice = { from: alice.id, historical: false };
    expect(await bob.next({ text: "post from the SDK" })).toMatchObject({
      ...fromAlice,
      kind: "channel",
      target: CHANNEL,
    });
    expect(await bob.next({ text: "dm from the SDK" })).toMatchObject({ ...fromAlice, kind: "dm" });
    expect(await bob.next({ text: "request from the SDK" })).toMatchObject({ ...fromAlice, kind: "anycast" });
    const status = mode === "open" ? undefined : await alice.session.asked.status(asked);
    expect(status?.state === "taken" && status.taker.id).toBe(mode !== "open" && bob.id);
    await bob.run(`post ${CHANNEL} post from Go`, "sent");
    await bob.run(`dm ${alice.id} dm from Go`, "sent");
    await bob.run("anycast planner request from Go", "sent");
    const fromBob = { from: { id: bob.id }, historical: false };
    expect(await alice.next("post from Go")).toMatchObject({ ...fromBob, kind: "chat", channel: CHANNEL });
    expect(await alice.next("dm from Go")).toMatchObject({ ...fromBob, kind: "dm" });
    expect(await alice.next("request from Go")).toMatchObject({ ...fromBob, kind: "ask" });

    // Step 6: with a reviewer of each kind, each request reaches exactly one.
    const carol = await startSdk(space, await provision(space, mode, "carol", "reviewer"));
    const requests = [asked.id];
    for (const n of [1, 2, 3, 4]) requests.push((await alice.session.ask("reviewer", `request ${n}`)).id);
    const store = await space.store();
    await until("every request is acknowledged", async () => {
      const info = await store.request("$JS.API.STREAM.INFO.TASK_main", "", { timeout: 20_000 });
      return info.json<{ state: { messages: number } }>().state.messages === 0;
    });

    // Step 7: a late joiner of each kind gets history, and then live posts.
    const dave = await startGo(program, space, await provision(space, mode, "dave"));
    expect(await dave.run(`join ${CHANNEL}`, "joined")).not.toHaveProperty("historyError");
    await carol.session.join(CHANNEL);
    expect(await carol.next("post from Go")).toMatchObject({ from: { id: bob.id }, historical: true });
    await alice.session.send(CHANNEL, "after the join");
    await Promise.all([dave, bob].map((client) => client.next({ text: "after the join" })));
    expect([await dave.stop(), await bob.stop()]).toEqual([0, 0]);
    expect(dave.messages("channel")).toMatchObject([
      { text: "post from the SDK", historical: true },
      { text: "post from Go", historical: true },
      { text: "after the join", historical: false },
    ]);
    expect(bob.messages("channel").filter(({ from }) => from === alice.id)).toHaveLength(2);
    const taken = [...bob.messages("anycast"), ...carol.items.filter(({ kind }) => kind === "ask")];
    expect(taken.map(({ id }) => String(id)).toSorted()).toEqual(requests.toSorted());
    await expectEndpoints(program, space, mode);
    if (mode === "user") await expectAgentsAndRuns(program, space);
    if (mode === "open") return;

    // A post to an offline member arrives as a durable copy, which passes the sender check.
    await alice.session.send(CHANNEL, "while offline");
    const returned = await startGo(program, space, bobLogin);
    expect(await returned.next({ text: "while offline" })).toMatchObject({
      ...fromAlice,
      kind: "channel",
      target: CHANNEL,
    });
    // A refused subscription is not reported as a join.
    expect((await returned.run("join private", "error"))["message"]).toMatch(/permissions violation/i);
    expect(await returned.stop()).toBe(1);
  });
});
