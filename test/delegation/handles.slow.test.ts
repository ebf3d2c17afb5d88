/** Capability handles, trust anchors and the sessions of custom endpoints in a running space. */
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { exchangeAt, exchangeOnce } from "../../shared/local/sign-in/sign-in.ts";
import { LocalExchangeFile } from "../../shared/identity/contract/exchange.ts";
import { type Connection, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { type Session, connect, openEndpointSession } from "../../shared/sdk/index.ts";
import { delegatedLogin } from "../../shared/delegation/client/broker-address.ts";
import {
  type LendOptions,
  anchorsOf,
  handlesOf,
  inspectHandle,
  keyFromSeed,
  refusalReason,
  signArtifact,
} from "../../shared/delegation/client/index.ts";
import { watchEvents } from "../../shared/endpoints/client/watch.ts";
import {
  type ActionContext,
  type Host,
  defineAction,
  defineCluster,
  handlersOf,
  hostEndpoint,
  z,
} from "../../shared/sdk/endpoint/index.ts";
import { callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { connectionOf } from "../../shared/sdk/session/connection-of.ts";
import { STREAMS, sessionEndpoint } from "./support/session-endpoint.ts";
import { DELEGATION_CLUSTER, RedeemAnswer } from "../../shared/delegation/contract/commands.ts";
import { parseChain } from "../../shared/delegation/contract/handles.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { ECHO, INSTANCES, OTHER_OWNER, grantLists } from "./support/handle-grants.ts";
import { bearerLogin, stockClient } from "../conformance/support/stock-client.ts";
import { collect } from "../support/spaces/managed-space.ts";
import { type Probe, createProber } from "../support/broker/probe.ts";
import { sourceFile } from "../support/programs/programs.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

const DENIED = { code: "permission-denied" };
const plain = { class: "ephemeral", effect: "read", input: z.unknown(), output: z.string() } as const;
const cluster = defineCluster({
  urn: `${ECHO}.v1`,
  revision: 1,
  commands: [
    { ...plain, name: "say" },
    { ...plain, name: "shout" },
    { ...plain, name: "audit", capability: "audit" },
    { ...plain, name: "stop", modes: ["self", "owner", "handle"] },
    defineAction({ name: "hold", output: z.string() }),
    defineAction({ name: "watch", output: z.string(), modes: ["owner"], action: { reauthorize: true } }),
    {
      ...plain,
      name: "build",
      class: "journal",
      effect: "write",
      action: {},
      admissionCeiling: { maxBytes: 9000, maxDepth: 8, maxItems: 99 },
    },
  ],
});

let space: LocalSpace;
let host: Host;
let alice: Session, bob: Session, carol: Session;
const sessions: Session[] = [];

const optionsOf = (actor: string) => ({
  servers: [space.url],
  credentials: signedIn({ actor, state: space.state }),
});
const answer = async (_args: unknown, { from }: { from: string }): Promise<string> => from;
const holds = { started: 0, released: Promise.withResolvers<string>() };
const hold = (_args: unknown, { waitFor }: ActionContext) => ((holds.started += 1), waitFor(holds.released.promise));

async function open(actor: string, capability?: string): Promise<Session> {
  if (capability !== undefined) await space.json("actor", "grant", actor, "--capability", capability);
  const session = await connect(optionsOf(actor));
  sessions.push(session);
  return session;
}

beforeAll(async () => {
  space = await startLocalSpace();
  [bob, carol] = await Promise.all([open("bob"), open("carol")]);
  await space.json("endpoint", "assign", ECHO, "--owner", bob.me.principal.owner);
  await space.json("actor", "grant", "echo", "--capability", "serve");
  const handlers = handlersOf(cluster, {
    say: answer,
    shout: answer,
    audit: answer,
    stop: answer,
    build: answer,
    hold,
    watch: hold,
  });
  host = await hostEndpoint(optionsOf("echo"), {
    endpoint: ECHO,
    clusters: [cluster],
    handlers,
  });
  alice = await open("alice", ECHO);
});
afterAll(async () => {
  await Promise.all([host.drain(), ...sessions.map((session) => session.close())]);
  await space.stop();
});

const lend = (
  to: Session,
  grant: Omit<LendOptions["grants"][number], "endpoint"> = { commands: ["say"] },
  from = alice,
): Promise<string> => handlesOf(from).issue({ to: to.me.id, grants: [{ endpoint: ECHO, ...grant }] });

/** Returns a function that opens a connection which never reconnects. */
async function redeem(holder: Session, handle: string): Promise<() => Promise<Connection>> {
  const key = newKey("user");
  const { sentinel } = RedeemAnswer.parse(
    (await holder.call("auth", "handle-redeem", { handle, userKey: key.publicKey })).data,
  );
  return async () => {
    const connection = await openConnection({
      servers: [space.url],
      reconnect: { kind: "single", attempts: 2 },
      ...delegatedLogin(holder.me.uid, key, sentinel),
    });
    onTestFinished(connection.close);
    return connection;
  };
}

const isConnected = ({ nc, closed }: Connection): Promise<boolean> =>
  Promise.race([
    nc.flush().then(
      () => true,
      () => false,
    ),
    closed.then(() => false),
  ]);

test("W136H.01 W136H.03 a holder calls, submits and watches what was lent, and nothing else", async () => {
  const target = { mode: "handle", ...carol.me.principal, lifecycleUid: carol.me.uid } as const;
  const stop = {
    name: "stop",
    targetOwner: target.owner,
    targetActor: target.actor,
    targetLifecycleUid: target.lifecycleUid,
  };
  const watch = (event: string) => collect(watchEvents(bob, ECHO, { event, follow: false }));
  const handle = await lend(bob, { commands: ["say", "build", stop], reads: ["event.built"] });
  await expect(watch("built")).rejects.toMatchObject(DENIED);
  const lent = await handlesOf(bob).redeem(handle);
  expect((await lent.call(ECHO, "say", {})).data).toBe(bob.me.id);
  expect((await lent.call(ECHO, "stop", {}, { target })).data).toBe(bob.me.id);
  expect(await (await lent.submit(ECHO, "build", {})).result()).toBe(bob.me.id);
  expect(await watch("built")).toEqual([]);
  await expect(watch("failed")).rejects.toMatchObject(DENIED);
  await expect(lent.call(ECHO, "shout", {})).rejects.toMatchObject(DENIED);
  await expect(lent.call(ECHO, "stop", {}, { target: { ...target, mode: "owner" } })).rejects.toMatchObject(DENIED);
  await expect(lend(bob, { commands: ["audit"] })).rejects.toThrow(`the issuer lacks the capability ${ECHO}:audit`);
  const pinned = await handlesOf(bob).redeem(await lend(bob, { commands: ["say"], instanceId: host.instanceId }));
  expect((await pinned.call(ECHO, "say", {})).instanceId).toBe(host.instanceId);

  await handlesOf(alice).revoke(handle);
  await expect(watch("built")).rejects.toMatchObject(DENIED);
  expect(await lent.closed).toMatchObject({ code: "unauthenticated" });
});

test("W136H.05 the broker never allows an attenuated handle more than its parent", async () => {
  const { owner } = alice.me.principal;
  const routes = [
    "one.com_example_echo",
    "all.com_example_echo",
    ...INSTANCES.map((id) => `inst.com_example_echo.${id}`),
  ];
  const calls = routes.flatMap((route) =>
    ["say", "shout", "audit", "stop.self", `stop.owner.${owner}`, `stop.owner.${OTHER_OWNER}`].map((call) => ({
      route,
      call,
    })),
  );
  const allowed = async (holder: Session, handle: string) => {
    const probes = calls.map((each) => ({
      ...each,
      op: "pub" as const,
      subject: `cotal.main.ep.${each.route}.${each.call}.${holder.me.id}.${holder.me.uid}.${"n".repeat(22)}`,
    }));
    const refused = await createProber((await (await redeem(holder, handle))()).nc).refused(probes);
    return probes.filter(({ subject }) => !refused.some((probe) => probe.subject === subject));
  };
  const commands = [{ name: "say" }, { name: "stop", targetOwner: owner }];
  const parent = await lend(bob, { commands, reads: ["record.note"] });
  const ceiling = (await allowed(bob, parent)).map(({ call }) => call);
  expect(ceiling).toEqual(["say", `stop.owner.${owner}`]);
  const outcomes = new Set<unknown>();
  for (const grants of await fc.sample(grantLists([...commands, ...commands, { name: "shout" }, { name: "stop" }]), {
    numRuns: 40,
    seed: 24,
  })) {
    const child = await handlesOf(bob)
      .attenuate(parent, { to: "carol", grants })
      .catch((thrown: unknown) => void outcomes.add(refusalReason(thrown)));
    if (child === undefined) continue;
    const passed = await allowed(carol, child);
    outcomes.add(passed.length > 0 ? "usable" : "useless");
    expect(passed.filter(({ route, call }) => route.startsWith("all") || !ceiling.includes(call))).toEqual([]);
  }
  expect(outcomes).toEqual(new Set(["widened", "usable"]));
});

test("W131L.02 W131L.03 revoking disconnects all descendants before it returns, even while one is being redeemed", async () => {
  const root = await lend(bob);
  const child = await handlesOf(bob).attenuate(root, { to: "carol" });
  const grandchild = await handlesOf(carol).attenuate(child, { to: "bob" });
  const unrelated = await (await redeem(bob, await lend(bob)))();
  const logins = [await redeem(bob, root), await redeem(carol, child), await redeem(bob, grandchild)];
  const connections = await Promise.all(logins.map((login) => login()));
  await expect(handlesOf(carol).revoke(root)).rejects.toMatchObject(DENIED);
  const redeemUntilRefused = async (): Promise<never> => {
    for (;;) connections.push(await (await redeem(bob, grandchild))());
  };
  const racing = Promise.allSettled([redeemUntilRefused(), redeemUntilRefused(), redeemUntilRefused()]);
  await handlesOf(alice).revoke(root);
  expect(await Promise.all(connections.map(isConnected))).not.toContain(true);
  await racing;
  expect(await Promise.all(connections.map(isConnected))).not.toContain(true);
  expect(await isConnected(unrelated)).toBe(true);
  await Promise.all(logins.map((login) => expect(login()).rejects.toMatchObject({ code: "unauthenticated" })));
  expect(await redeem(bob, grandchild).catch(refusalReason)).toBe("revoked");
});

test.for([
  ["grant", "widened"],
  ["revoke", "expired"],
] as const)("cotal actor %s takes back what the actor can no longer lend", async ([verb, reason]) => {
  const handle = await lend(bob, undefined, await open(`lender_${verb}`, ECHO));
  const connection = await (await redeem(bob, handle))();
  await space.json("actor", verb, `lender_${verb}`);
  await connection.closed;
  expect(await redeem(bob, handle).catch(refusalReason)).toBe(reason);
});

test("W136H.02 W133.11 a handle in the auth field narrows a request and never widens it", async () => {
  const auth = await lend(alice);
  expect((await alice.endpoints.call(ECHO, "say", {}, { auth })).data).toBe(alice.me.id);
  expect(await alice.endpoints.call(ECHO, "shout", {}, { auth }).catch(refusalReason)).toBe("not-lent");
  await expect(alice.submit(ECHO, "build", {}, { auth })).rejects.toMatchObject(DENIED);
  const lent = await handlesOf(bob).redeem(await lend(bob));
  await expect(lent.call(ECHO, "shout", {}, { auth: await lend(bob, { commands: ["shout"] }) })).rejects.toMatchObject(
    DENIED,
  );
});

test("W136H.02 one handle object in the auth field is checked like a chain of one", async () => {
  const exchange = LocalExchangeFile.parse(JSON.parse(readFileSync(join(space.state, "run", "exchange-main.json"))));
  const post = async (path: string, body: object) => {
    const headers = { "content-type": "application/json", "x-cotal-capability": exchange.capability };
    return (await fetch(exchange.url + path, { method: "POST", headers, body: JSON.stringify(body) })).json();
  };
  const { idToken } = await post("/dev/token", {});
  const signIn = await post("/exchange", { space: "main", actor: "alice", idToken });
  const stock = await stockClient(space.url, bearerLogin(signIn));
  onTestFinished(() => stock.nc.close());
  const handle = await lend(alice, { commands: ["say", "build"] });
  const auth = JSON.stringify(JSON.parse(handle)[0]);
  const call = async (command: string) => (await stock.call(ECHO, command, {}, { auth })).error?.code ?? "ran";
  const submit = async (command: string, id: string, args?: object) => {
    const subject = `cotal.main.epf.${ECHO.replaceAll(".", "_")}.dec.${stock.caller}.${id}`;
    const decisions = stock.nc.subscribe(subject, { max: 1 });
    await stock.submit(ECHO, command, args, { id, goalId: id, auth });
    const { decision, error } = (await Array.fromAsync(decisions))[0].json();
    return error?.code ?? decision;
  };

  expect([await call("say"), await call("shout")]).toEqual(["ran", "permission-denied"]);
  expect([await submit("build", "lent", {}), await submit("hold", "omitted")]).toEqual([
    "accepted",
    "permission-denied",
  ]);
  await handlesOf(alice).revoke(handle);
  expect([await call("say"), await call("shout"), await submit("build", "late", {})]).toEqual(Array(3).fill("expired"));
  expect((await stock.call(ECHO, "shout", {}, { auth: '{"token":"not a handle"}' })).ok).toBe(true);
});

test("W136A.01 revoking a presented handle stops only the goals that reauthorize", async () => {
  const target = { mode: "owner", ...carol.me.principal, lifecycleUid: carol.me.uid } as const;
  const grant = { commands: ["hold", { name: "watch", targetOwner: target.owner }] };
  const [revoked, valid] = [await lend(alice, grant), await lend(alice, grant)];
  const goals = [
    await alice.submit(ECHO, "hold", undefined, { auth: revoked }),
    await alice.submit(ECHO, "watch", undefined, { auth: revoked, target }),
    await alice.submit(ECHO, "watch", undefined, { auth: valid, target }),
  ];
  await expect.poll(() => holds.started).toBe(3);
  await handlesOf(alice).revoke(revoked);
  holds.released.resolve("done");
  expect(await Promise.all(goals.map((goal) => goal.outcome()))).toMatchObject([
    { state: "succeeded" },
    { state: "failed", error: { ...DENIED, message: expect.stringContaining("revoked") as string } },
    { state: "succeeded" },
  ]);
});

test("cotal handle issues, attenuates, redeems, calls, lists and revokes", async () => {
  const file = join(space.state, "bob.handle");
  const issued = await space.run(
    "handle",
    "issue",
    ECHO,
    "--command",
    "say,build",
    "--to",
    "bob",
    "--ttl",
    "15m",
    "--as",
    "alice",
  );
  writeFileSync(file, `\uFEFF${issued.out}`, "utf16le");
  const { id } = inspectHandle(issued.out);
  expect((await space.run("handle", "redeem", file, "--as", "bob")).out).toContain(`${ECHO} build`);
  const attenuate = (command: string) =>
    space.run("handle", "attenuate", file, "--command", command, "--to", "carol", "--as", "bob");
  expect((await attenuate("shout")).err).toContain("does not allow shout");
  const call = ["handle", "call", ECHO, "build", "--handle", (await attenuate("build")).out, "--as", "carol"];
  expect(await space.json(...call)).toEqual([{ kind: "answer", data: carol.me.id }]);
  expect((await space.run("handle", "list", "--as", "alice")).out).toContain(id);
  await space.json("handle", "revoke", id, "--operator");
  expect((await space.run(...call)).err).toContain(`${id} is revoked`);
});

test("PG.02 a key signs from when the operator adds its anchor until the operator revokes it", async () => {
  const file = join(space.state, "alice.key");
  const add = [
    "anchor",
    "add",
    "--key",
    file,
    "--role",
    "handles",
    "--scope",
    "com.example.*",
    "--owner",
    alice.me.id,
    "--uid",
    alice.me.uid,
  ];
  const added = await space.json(...add);
  const keyId = String(added[0]?.["keyId"]);
  expect(await space.json(...add)).toEqual(added);
  expect(await space.json("anchor", "list", keyId)).toEqual(added);
  expect(statSync(file).mode & 0o777).toBe(0o600);
  const [template] = parseChain(await lend(bob));
  const handle = JSON.stringify([
    signArtifact({ ...template, issuer: { keyId } }, keyFromSeed(readFileSync(file, "utf8"))),
  ]);
  const login = await redeem(bob, handle);
  expect(await isConnected(await login())).toBe(true);
  await expect(anchorsOf(bob).revoke(keyId)).rejects.toMatchObject(DENIED);

  await space.json("anchor", "revoke", keyId);
  expect((await anchorsOf(bob).get(keyId))?.revokedAt).toBeGreaterThan(0);
  expect(await redeem(bob, handle).catch(refusalReason)).toBe("revoked");
  await expect(login()).rejects.toMatchObject({ code: "unauthenticated" });
  expect((await space.run(...add)).err).toContain("is revoked");
});

test("the example lends a command and takes it back", async () => {
  const { stdout } = await execa(process.execPath, [sourceFile("examples/lend-handle"), space.url], {
    env: { COTAL_STATE: space.state },
  });
  expect(stdout).toBe(`${bob.me.id}\nRedeeming it again: revoked`);
});

describe("a custom endpoint's sessions", () => {
  const counted = { sent: 0 };
  const troubles: string[] = [];
  let streams: Host;
  let dave: Session;

  beforeAll(async () => {
    await space.json("endpoint", "assign", STREAMS, "--owner", bob.me.principal.owner);
    await space.json("actor", "grant", "streams", "--capability", `serve,${STREAMS}`);
    streams = await hostEndpoint(optionsOf("streams"), {
      ...sessionEndpoint(counted),
      onTrouble: ({ message }) => void troubles.push(message),
    });
    dave = await open("dave", STREAMS);
  });
  afterAll(() => streams.drain());

  test("W136H.11 messages flow both ways, a sender waits for its reader, and a failure is not a normal end", async () => {
    // The second caller is the hosting actor itself.
    for (const caller of [dave, await open("streams")]) {
      const echo = await openEndpointSession(caller, STREAMS, "echo");
      await expect(echo.send("x".repeat(32_768))).rejects.toMatchObject({ code: "bad-request" });
      await echo.send(null);
      expect((await echo[Symbol.asyncIterator]().next()).value).toEqual({ from: caller.me.id, message: null });
      await echo.close();
      await expect(echo.send("late")).rejects.toMatchObject({ code: "cancelled" });
    }
    const counting = await openEndpointSession(dave, STREAMS, "count", { to: 200 });
    await expect.poll(() => counted.sent).toBe(64);
    expect(await collect(counting)).toEqual(Array.from({ length: 200 }, (_, index) => index + 1));
    await expect(openEndpointSession(dave, STREAMS, "count", { to: -1 })).rejects.toThrow("cannot count down");

    await expect(collect(await openEndpointSession(dave, STREAMS, "fail"))).rejects.toThrow(/^fail had an unexpected/);
    expect(troubles).toEqual([expect.stringContaining("a private detail")]);
  });

  test("W136H.07 W136H.10 only the host offers a session, each side has only its subjects, and only a party closes it", async () => {
    await expect(openEndpointSession(bob, STREAMS, "echo")).rejects.toMatchObject({ outcome: "not-executed" });
    const keys = { holder: newKey("user"), serving: newKey("user") };
    const offerAs = ({ call }: Session) =>
      callBuiltin(call, DELEGATION_CLUSTER, "session-offer", {
        endpoint: STREAMS,
        instanceId: streams.instanceId,
        epoch: streams.epoch,
        holder: { id: dave.me.id, lifecycleUid: dave.me.uid },
        holderKey: keys.holder.publicKey,
        servingKey: keys.serving.publicKey,
      });
    // The broker refuses an actor without `serve`, and the auth service refuses the host of another endpoint.
    await expect(offerAs(dave)).rejects.toMatchObject({
      ...DENIED,
      message: expect.not.stringContaining("do not host"),
    });
    await expect(offerAs(host.session)).rejects.toThrow("you do not host this instance");
    const offer = await offerAs(streams.session);
    const { subjects, sessionId } = offer.grant;
    const joinAs = (side: "holder" | "serving", key = keys[side]) =>
      openConnection({
        servers: [space.url],
        reconnect: { kind: "single", attempts: 2 },
        ...delegatedLogin((side === "holder" ? dave : streams.session).me.uid, key, offer[side]),
      });
    const [holder, serving] = await Promise.all([joinAs("holder"), joinAs("serving")]);
    const rightsOf = (sendOn: string, receiveOn: string): Probe[] => [
      { op: "pub", subject: sendOn },
      { op: "sub", subject: receiveOn },
    ];
    const [ofHolder, ofServing] = [rightsOf(subjects.in, subjects.out), rightsOf(subjects.out, subjects.in)];
    const ofNobody = rightsOf(subjects.in.replace(sessionId, "x".repeat(26)), subjects.in.replace(sessionId, "*"));
    const all = [...ofHolder, ...ofServing, ...ofNobody];
    expect(await createProber(holder.nc).refused(all)).toEqual([...ofServing, ...ofNobody]);
    expect(await createProber(serving.nc).refused(all)).toEqual([...ofHolder, ...ofNobody]);
    expect(await createProber(connectionOf(dave)).refused(all)).toEqual(all);
    await expect(joinAs("holder", newKey("user"))).rejects.toMatchObject({ code: "unauthenticated" });

    await expect(bob.call("auth", "session-close", { sessionId })).rejects.toThrow("belongs to someone else");
    expect(await isConnected(holder)).toBe(true);
    await dave.call("auth", "session-close", { sessionId });
    await Promise.all([holder.closed, serving.closed]);
    await expect(joinAs("holder")).rejects.toMatchObject({ code: "unauthenticated" });
  });

  test("W136H.10 a party or the operator closes a session at the exchange, and nobody else", async () => {
    const location = { state: space.state, space: "main" };
    const { url, capability } = LocalExchangeFile.parse(exchangeAt(location, undefined));
    const post = async (path: string, body: object, headers = {}): Promise<number> => {
      const request = { headers: { "content-type": "application/json", ...headers }, method: "POST" };
      return (await fetch(`${url}${path}`, { ...request, body: JSON.stringify({ space: "main", ...body }) })).status;
    };
    const bearerOf = async (actor: string) => (await exchangeOnce(location, actor)).bearer;
    const [ofDave, ofBob] = [await bearerOf("dave"), await bearerOf("bob")];
    const first = await openEndpointSession(dave, STREAMS, "echo");
    const second = await openEndpointSession(dave, STREAMS, "echo");

    const sessionId = first.id;
    const forged = `${ofDave.split(".").slice(0, 2).join(".")}.${ofBob.split(".")[2]}`;
    expect(await post("/session-close", { sessionId, bearer: ofBob })).toBe(403);
    expect(await post("/session-close", { sessionId, bearer: forged })).toBe(401);
    expect(await post("/session-close", { sessionId })).toBe(400);
    expect(await post("/operator/session-close", { sessionId })).toBe(401);
    await expect(bob.call("auth", "session-close-forwarded", { sessionId })).rejects.toMatchObject(DENIED);
    await first.send("still open");
    expect((await first[Symbol.asyncIterator]().next()).value).toMatchObject({ message: "still open" });

    expect(await post("/session-close", { sessionId, bearer: ofDave })).toBe(200);
    await expect(first.send("late")).rejects.toMatchObject({ code: "unavailable" });
    await second.send("unaffected");
    expect(await post("/operator/session-close", { sessionId: second.id }, { "x-cotal-capability": capability })).toBe(
      200,
    );
    await expect(second.send("late")).rejects.toMatchObject({ code: "unavailable" });
  });

  test("a user-owned service cannot offer one", async () => {
    const hosting = hostEndpoint(optionsOf("bob"), { ...sessionEndpoint(), service: {} });
    await expect(hosting).rejects.toMatchObject({ code: "contract-invalid" });
  });

  test("W136H.12 a session fails when its caller loses the capability, or its host stops", async () => {
    const ofErin = collect(await openEndpointSession(await open("erin", STREAMS), STREAMS, "echo")).catch(String);
    const ofDave = collect(await openEndpointSession(dave, STREAMS, "echo")).catch(String);
    await space.json("actor", "grant", "erin");
    expect(await ofErin).toContain("a connection was lost or revoked");
    await streams.drain();
    expect(await ofDave).toContain("one of its sides stopped");
  });
});
