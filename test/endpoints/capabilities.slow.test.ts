/** Named capabilities from a mint or sign-in allow exactly their subjects at the broker. */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { leaderLast } from "../../shared/core/broker/storage/reads.ts";
import type { ScopeOf } from "../../shared/profiles/matrix.ts";
import { kvKey } from "../../shared/core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { generateLifecycleUid, generateNonce } from "../../shared/core/contract/principals.ts";
import { EndpointName, endpointSubjects } from "../../shared/endpoints/contract/wire/grammar.ts";
import type { MintArgs } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { AclRow, ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { type AuthService, startAuthService } from "../support/identity/auth-service.ts";
import { ECHO, echoHead, headOf, putHead } from "../support/identity/heads.ts";
import { accountKeys, daemonCredential, personOf } from "../support/identity/holders.ts";
import { type Probe, type Tap, createProber, tap } from "../support/broker/probe.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";
import { mintWorstAgent, mintWorstService, worstUser } from "../support/identity/worst-credentials.ts";
import { type Person, caller } from "../profiles/expected/kit.ts";
import { readUserJwt } from "../../shared/identity/keys/user-jwt.ts";
import type { Minted } from "../support/spaces/clients.ts";

const SPACE = "main";
const JOB = "com.example.job";
const rails = endpointSubjects(SPACE);
const nonce = (): string => randomBytes(16).toString("hex");
const address = (route: string, endpoint: string, command: string, who: Person): Probe => ({
  op: "pub",
  subject: `cotal.${SPACE}.ep.${route}.${endpoint}.${command}.${caller(who)}.${nonce()}`,
});

async function row(space: TestSpace, bucket: "acl" | "records", key: string): Promise<unknown> {
  const place = spaceNames(SPACE).bucket[bucket];
  const entry = await leaderLast(await space.store(), bucketStream(place), kvKey(place, key));
  return entry === undefined ? undefined : JSON.parse(new TextDecoder().decode(entry.data));
}

describe("static credentials", () => {
  let space: TestSpace;
  /** An actor of the shared test owner. */
  let known: Person;
  beforeAll(async () => {
    space = await startSpace();
    known = personOf(await space.mint({ actor: "known" }));
    await putHead(space, echoHead);
    await putHead(space, headOf(JOB, [{ command: "say" }, { command: "stop", modes: ["self", "owner"] }]));
  });
  afterAll(() => space.stop());

  const mintArgs = (over: Partial<MintArgs> = {}): MintArgs => ({
    profile: "agent",
    owner: "acme",
    actor: "somebody",
    name: "somebody",
    userKey: newKey("user").publicKey,
    ...over,
  });

  /** An instance with its own credential that records requests for one command. */
  async function serving(owner: string): Promise<{ readonly nc: NatsConnection; readonly scope: ScopeOf<"service"> }> {
    const instanceId = generateLifecycleUid(randomBytes);
    const scope = {
      space: SPACE,
      holder: { principal: { owner, actor: `svc_${instanceId}` }, uid: instanceId },
      inboxNonce: generateNonce(randomBytes),
      endpoint: ECHO,
      commands: ["say", "stop", "log"],
      instanceId,
      epoch: 1,
    };
    return { nc: await space.connect(await daemonCredential(space, "service", "front", scope)), scope };
  }

  async function hearing(scope: ScopeOf<"service">, nc: NatsConnection, command: string): Promise<Tap[]> {
    const served = rails.serve(ECHO, scope.instanceId, command);
    return Promise.all(served.map(({ subject, queue }) => tap(nc, subject, queue)));
  }

  const heard = (taps: readonly Tap[]): string[] => taps.flatMap((one) => one.subjects());

  test("PD.06 W10.05 a granted command reaches the server and gets a reply", async () => {
    const requester = await space.mint({ actor: "requester", capabilities: [ECHO] });
    const me = personOf(requester);
    const { nc: server, scope } = await serving(me.owner);
    const taps = await hearing(scope, server, "say");
    const nc = await space.connect(requester);
    const answers = await tap(nc, rails.replyGrant({ principal: me, uid: me.uid }));
    const asked = address("one", "com_example_echo", "say", me).subject;
    nc.publish(asked, "hello");
    await until("it was heard", () => heard(taps).length === 1);
    expect(heard(taps)).toEqual([asked]);
    const answer = `cotal.${SPACE}.ep.reply.com_example_echo.${scope.instanceId}.1.${caller(me)}.${asked.split(".").at(-1)}`;
    server.publish(answer, "world");
    await until("the answer came", () => answers.messages.length === 1);
    expect(answers.messages.map((message) => [message.subject, message.string()])).toEqual([[answer, "world"]]);
  });

  test("PD.06 a scatter reaches each instance once with @all, and is denied without it", async () => {
    const all = await space.mint({ actor: "scatterer", capabilities: [`${ECHO}@all`] });
    const plain = await space.mint({ actor: "plain", capabilities: [ECHO] });
    const instances = await Promise.all([serving(personOf(all).owner), serving(personOf(all).owner)]);
    const taps = await Promise.all(instances.map(({ scope, nc }) => hearing(scope, nc, "say")));
    const scatter = (one: Minted) => address("all", "com_example_echo", "say", personOf(one));
    const probers = await Promise.all([all, plain].map(async (one) => createProber(await space.connect(one))));
    expect(await probers[1]?.isRefused(scatter(plain))).toBe(true);
    expect(await probers[0]?.isRefused(scatter(all))).toBe(false);
    await until("both heard it", () => taps.every((of) => heard(of).length === 1));
    expect(new Set(taps.flatMap(heard)).size).toBe(1);
  });

  test("W132.08 PD.06 denies other endpoints, commands, modes, callers and routes", async () => {
    const requester = await space.mint({ actor: "narrow", capabilities: [ECHO] });
    const me = personOf(requester);
    const sibling = personOf(await space.mint({ actor: "sibling" }));
    const stranger = personOf(await space.mint({ actor: "stranger", owner: "others" }));
    const prober = createProber(await space.connect(requester));
    const echo = (command: string, who = me) => address("one", "com_example_echo", command, who);
    const valid = [
      echo("say"),
      echo("stop.self"),
      ...["owner", "child", "ledger"].map((mode) => echo(`stop.${mode}.${me.owner}`)),
      echo("describe"),
    ];
    expect(await prober.refused(valid)).toEqual([]);
    const wrong = [
      ...["say", "stop.self", `stop.owner.${me.owner}`].map((command) =>
        address("one", "com_example_job", command, me),
      ),
      ...["log", "stop", "say.self", `stop.owner.${stranger.owner}`, "stop.owner.*"].map((command) => echo(command)),
      echo(`stop.any.${me.owner}`),
      ...["child", "ledger"].flatMap((mode) => [echo(`stop.${mode}.${stranger.owner}`), echo(`stop.${mode}.*`)]),
      ...["handle", "exact"].map((mode) => echo(`stop.${mode}.${caller(me)}`)),
      ...[sibling, stranger, { ...me, uid: sibling.uid }].flatMap((who) => [
        echo("say", who),
        echo("stop.self", who),
        echo(`stop.owner.${me.owner}`, who),
      ]),
      ...["all", `inst.com_example_echo.${me.uid}`, "v1.one"].map((route) =>
        address(route, "com_example_echo", "say", me),
      ),
      // `*` as endpoint is for describe on the class rail alone.
      address("one", "*", "say", me),
      ...["all", "v1.one"].flatMap((route) => [
        address(route, "*", "describe", me),
        address(route, "com_example_echo", "describe", me),
      ]),
    ];
    expect(await prober.refused(wrong)).toEqual(wrong);
  });

  test("describe needs no capability, and serve allows two provisioner commands", async () => {
    const bare = await space.mint({ actor: "bare" });
    const server = await space.mint({ actor: "server", capabilities: ["serve"] });
    const commands = ["register", "caller-view"];
    const own = (who: Person) => commands.map((command) => address("one", "provisioner", command, who));
    for (const [one, opened] of [[bare, []] as const, [server, commands] as const]) {
      const me = personOf(one);
      const prober = createProber(await space.connect(one));
      const asked = own(me);
      expect(await prober.refused(asked)).toEqual(opened.length === 0 ? asked : []);
      const rest = [
        ...["say", "stop.self"].map((command) => address("one", "com_example_echo", command, me)),
        ...["mint", "endpoint-assign", "check"].map((command) => address("one", "provisioner", command, me)),
      ];
      expect(await prober.refused(rest)).toEqual(rest);
      expect(await prober.refused([address("one", "com_example_echo", "describe", me)])).toEqual([]);
    }
  });

  test("the ACL row and credential record capabilities, and renewal adds new commands", async () => {
    const request = mintArgs({ actor: "renewed", capabilities: ["serve", `${JOB}@all`, JOB] });
    const first = (await space.call("mint", request)) as { jwt: string; uid: string };
    const view = readUserJwt(first.jwt);
    expect(view.capabilities).toEqual([JOB, `${JOB}@all`, "serve"]);
    const acl = AclRow.parse(await row(space, "acl", ledgerKey.acl(view.principal, view.uid)));
    expect(acl.capabilities).toEqual(view.capabilities);
    await putHead(space, headOf(JOB, [{ command: "say" }, { command: "later" }]));
    const again = { ...request, owner: view.principal.owner, capabilities: [...view.capabilities] };
    const second = (await space.call("mint", again)) as { jwt: string; uid: string };
    expect(second.uid).toBe(first.uid);
    expect(second.jwt).not.toContain("stop");
    const claims = Buffer.from(second.jwt.split(".")[1] ?? "", "base64url").toString();
    expect(claims).toContain(".all.com_example_job.later.");
    const other = await failure(space.call("mint", { ...request, capabilities: [JOB] }));
    expect(other.code).toBe("conflict");
    // The field is optional.
    const bare = readUserJwt(((await space.call("mint", mintArgs({ actor: "bare_row" }))) as { jwt: string }).jwt);
    expect(await row(space, "acl", ledgerKey.acl(bare.principal, bare.uid))).not.toHaveProperty("capabilities");
  });

  const refusedMint = async (over: Partial<MintArgs>) => {
    const error = await failure(space.call("mint", mintArgs(over)));
    const { owner } = known;
    expect(await row(space, "records", ledgerKey.head({ owner, actor: "known" }))).toBeDefined();
    expect(await row(space, "records", ledgerKey.head({ owner, actor: over.actor ?? "" }))).toBeUndefined();
    return error;
  };

  test.each([
    ["an unregistered endpoint", { capabilities: ["com.example.none"] }, "failed-precondition", /com\.example\.none/],
    ["a capability that grants nothing", { capabilities: ["audit"] }, "bad-request", /"audit"/],
    ["a malformed capability", { capabilities: ["com.example.*"] }, "bad-request", /capabilities/],
    ["a built-in endpoint", { capabilities: ["provisioner"] }, "bad-request", /"provisioner"/],
    [
      "a profile that accepts no capabilities",
      { profile: "observer", capabilities: ["serve"] },
      "bad-request",
      /observer does not accept capabilities/,
    ],
  ] as const)("A.08 %s fails the mint with a reason and writes nothing", async (_, over, code, message) => {
    const error = await refusedMint({ actor: "refused", ...over, capabilities: [...over.capabilities] });
    expect(error).toMatchObject({ code, outcome: "not-executed" });
    expect(error.message).toMatch(message);
    expect(error.next).toEqual(expect.any(String));
  });

  test("PD.12 too many commands fail the mint before any write, naming one", async () => {
    const many = Array.from({ length: 200 }, (_, at) => ({ command: `command-number-${at}` }));
    await putHead(space, headOf("com.example.many", many));
    const error = await refusedMint({ actor: "many", capabilities: ["com.example.many"] });
    expect(error).toMatchObject({ code: "resource-exhausted", outcome: "not-executed" });
    expect(error.message).toContain("com.example.many command-number-");
    expect(error.next).toContain("capabilities");
  });

  test("a corrupt head fails mints that name its endpoint", async () => {
    await putHead(space, { ...headOf("com.example.bad", []), v: 2 } as unknown as typeof echoHead);
    const error = await refusedMint({ actor: "corrupt", capabilities: ["com.example.bad"] });
    expect(error).toMatchObject({ code: "failed-precondition", outcome: "not-executed" });
    expect(error.message).toContain("govern.com_example_bad");
  });

  test("PD.12 the largest agent and instance credentials work", async () => {
    const now = Math.floor(Date.now() / 1000);
    const by = accountKeys(space, SPACE, "front");
    const over = { by, issued: now, expires: now + 600 };
    for (const { jwt, permissions } of await Promise.all([mintWorstAgent(over), mintWorstService(over)])) {
      expect(jwt.length).toBeGreaterThan(16_000);
      const nc = await space.connect({ view: readUserJwt(jwt), jwt, sign: worstUser.sign });
      const literal = (entry: string): string => entry.replaceAll("*", "x".repeat(26)).replace(/>$/, "y");
      const prober = createProber(nc);
      const published = permissions.pub.allow.map((entry): Probe => ({ op: "pub", subject: literal(entry) }));
      const subscribed = permissions.sub.allow.map((entry): Probe => {
        const [subject = "", queue] = entry.split(" ");
        return { op: "sub", subject, ...(queue === undefined ? {} : { queue }) };
      });
      expect(published.length + subscribed.length).toBeGreaterThan(80);
      expect(await prober.refused([...published, ...subscribed])).toEqual([]);
      expect(await prober.isRefused({ op: "pub", subject: `cotal.${SPACE}.ep.one.acme_ops.more.x.y.z.n` })).toBe(true);
    }
  });
});

describe("with sign-in", () => {
  let space: TestSpace;
  let auth: AuthService;
  let owner: string;
  beforeAll(async () => {
    space = await startSpace({ auth: "user" });
    auth = await startAuthService(space);
    ({ owner } = await auth.signIn("cli"));
    await putHead(space, echoHead);
  });
  afterAll(() => space.stop());

  const change = (command: "actor-grant" | "actor-narrow", actor: string, capabilities: readonly string[]) =>
    space.call(
      command,
      {
        owner,
        actor,
        capabilities,
        ...(command === "actor-grant" ? { allowSubscribe: [">"], allowPublish: [">"] } : {}),
      },
      { endpoint: EndpointName.Auth },
    ) as Promise<{ actor: { lifecycleUid: string } }>;

  /** Signs in and asks the broker which of these it refuses. */
  const refusedNow = async (actor: string, tails: (me: Person) => readonly Probe[]): Promise<readonly Probe[]> => {
    const answer = await auth.signIn(actor);
    const { nc, close } = await auth.connect(answer);
    const probes = tails({ owner, actor, uid: answer.lifecycleUid, connId: "" });
    const refused = await createProber(nc).refused(probes);
    await close();
    return refused;
  };

  const asked = (me: Person): Probe[] => [
    address("one", "com_example_echo", "say", me),
    address("all", "com_example_echo", "say", me),
    address("one", "com_example_echo", "stop.self", me),
    address("one", "com_example_echo", `stop.owner.${owner}`, me),
    address("one", "provisioner", "register", me),
  ];
  const beside = (me: Person): Probe[] => [
    address("one", "com_example_echo", "log", me),
    address("one", "com_example_job", "say", me),
    address("one", "com_example_echo", `stop.any.${owner}`, me),
    address("one", "com_example_echo", "say", { ...me, actor: "other" }),
    address("one", "com_example_echo", "say", { ...me, uid: "z".repeat(26) }),
    address("all", "com_example_echo", "describe", me),
  ];

  test("W132.08 PD.06 W10.05 capabilities expand against the head at connect time", async () => {
    await change("actor-grant", "worker", [`${ECHO}@all`, "serve"]);
    expect(await refusedNow("worker", asked)).toEqual([]);
    expect(await refusedNow("worker", beside)).toHaveLength(6);
    const { lifecycleUid } = (await change("actor-narrow", "worker", [ECHO])).actor;
    const key = `${owner}.worker.${lifecycleUid}`;
    expect(AclRow.parse(await row(space, "acl", key)).capabilities).toEqual([ECHO]);
    const subjects = (await refusedNow("worker", asked)).map(({ subject }) => subject.split(".").slice(3, 6).join("."));
    expect(subjects).toEqual(["all.com_example_echo.say", "one.provisioner.register"]);
  });

  test("an endpoint becomes callable at the first connect after it registers", async () => {
    await change("actor-grant", "early", ["com.example.late"]);
    const probe = (me: Person) => [address("one", "com_example_late", "run", me)];
    expect(await refusedNow("early", probe)).toHaveLength(1);
    await putHead(space, headOf("com.example.late", [{ command: "run" }]));
    expect(await refusedNow("early", probe)).toEqual([]);
  });

  test("a corrupt head denies actors granted its endpoint and names the row", async () => {
    await change("actor-grant", "broken", ["com.example.bad"]);
    await putHead(space, { ...headOf("com.example.bad", []), v: 2 } as unknown as typeof echoHead);
    await expect(auth.signIn("broken")).rejects.toMatchObject({
      status: 409,
      body: {
        code: "failed-precondition",
        error: expect.stringContaining("govern.com_example_bad") as unknown,
      },
    });
    expect(await refusedNow("cli", (me) => [address("one", "com_example_echo", "describe", me)])).toEqual([]);
  });

  test("PD.12 rejects a grant with too many commands for a credential", async () => {
    const many = Array.from({ length: 200 }, (_, at) => ({ command: `command-number-${at}` }));
    await putHead(space, headOf("com.example.many", many));
    const error = await failure(change("actor-grant", "many", ["com.example.many"]));
    expect(error).toMatchObject({ code: "resource-exhausted", outcome: "not-executed" });
    await change("actor-grant", "many", ["serve"]);
    const answer = await auth.signIn("many");
    // The endpoint grew after the grant, so sign-in succeeds but connecting fails.
    await change("actor-grant", "grown", ["com.example.grown"]);
    const grown = await auth.signIn("grown");
    await putHead(space, headOf("com.example.grown", many));
    await expect(auth.connect(grown)).rejects.toMatchObject({ code: "unauthenticated" });
    await (await auth.connect(answer)).close();
  });

  test("A.08 the error sent to the operator lists valid capabilities", async () => {
    const error = await failure(change("actor-grant", "worker", ["audit"]));
    expect(error).toMatchObject({ code: "bad-request", outcome: "not-executed" });
    expect([error.message, error.next].join(" ")).toMatch(/"audit".*serve/);
  });
});
