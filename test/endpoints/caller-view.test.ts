/**
 * `describe` is filtered by the caller's capabilities in the ledger (PA.10), which the server gets from the
 * provisioner.
 */
import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { callerView } from "../../services/provisioner/endpoints/caller-view.ts";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { ensureStreams } from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { createCaller } from "../../shared/endpoints/client/caller.ts";
import { watchDenials } from "../../shared/core/broker/connection/denials.ts";
import { trustedView } from "../../shared/sdk/endpoint/trusted-view.ts";
import { jsApi, kvKey } from "../../shared/core/contract/broker-subjects.ts";
import type { CotalError } from "../../shared/core/contract/errors.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import {
  type Principal,
  OPEN_OWNER,
  generateLifecycleUid,
  principal,
  type Caller,
} from "../../shared/core/contract/principals.ts";
import { compileContract } from "../../shared/endpoints/contract/schema/contract.ts";
import { defineCluster } from "../../shared/endpoints/contract/schema/declare.ts";
import { readDescriptor } from "../../shared/endpoints/contract/schema/descriptor.ts";
import { createValidators } from "../../shared/endpoints/contract/schema/validators.ts";
import { CallerViewArgs } from "../../shared/endpoints/contract/caller-view.ts";
import { EndpointName, endpointToken } from "../../shared/endpoints/contract/wire/grammar.ts";
import { type ServedEndpoint, handlersOf, serveEndpoint } from "../../shared/endpoints/server/serve.ts";
import { type Foreign, NOTHING, startForeign } from "../support/endpoints/foreign-endpoint.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { failure } from "../support/refusal.ts";
import { SPACE, ask, bodyOf, connectToBroker } from "../support/endpoints/desk.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";

const ENDPOINT = "com.example.echo";
const OWNER = `u_${"a".repeat(26)}`;
const OTHER = `u_${"b".repeat(26)}`;
const names = spaceNames(SPACE);
const ECHO = defineCluster({
  urn: "com.example.echo.v1",
  revision: 1,
  commands: [
    { name: "say", class: "ephemeral", effect: "read", output: z.string() },
    { name: "audit", class: "ephemeral", effect: "read", capability: "audit", output: z.string() },
    { name: "poke", class: "ephemeral", effect: "write", modes: ["self", "any"] },
  ],
});
const contract = compileContract([ECHO], createValidators());

let broker: TestBroker;
let store: Connection;
let requester: Connection;
let server: Connection;

beforeAll(async () => {
  broker = await startBroker();
  [store, requester, server] = await Promise.all([
    connectToBroker(broker.url, "store"),
    connectToBroker(broker.url, "requester"),
    connectToBroker(broker.url, "server"),
  ]);
  await ensureStreams(store.nc, spaceStreams(SPACE, { replicas: 1 }));
});
afterAll(async () => {
  await Promise.all([store, requester, server].map((connection) => connection.close()));
  await broker.stop();
});

const someone = (who: Principal): Caller => ({ principal: who, uid: generateLifecycleUid(randomBytes) });
const context = (auth: "static" | "open" = "static") => ({ store: store.nc, names, settings: { auth } });
const put = (bucket: "records" | "acl", key: string, value: unknown) =>
  store.nc.request(
    kvKey(names.bucket[bucket], key),
    typeof value === "string" ? value : JSON.stringify(value),
    LONG_TIMEOUT,
  );

async function register(endpoint: string, owner: string): Promise<void> {
  const spec = { endpoint, owner, clusterDigests: [], protocol: { v: 2 } };
  await put("records", `svc.${endpointToken(endpoint)}.${generateLifecycleUid(randomBytes)}.spec`, spec);
}

/** What the broker has accepted for a lifecycle, as the callout writes it. */
async function grant({ principal: { owner, actor }, uid }: Caller, capabilities?: readonly string[]): Promise<void> {
  await put("acl", `${owner}.${actor}.${uid}`, {
    v: 1,
    name: actor,
    allowSubscribe: [],
    ...(capabilities === undefined ? {} : { capabilities }),
    durables: true,
    credential: `U${"A".repeat(55)}`,
    at: 1,
  });
}

const argsOf = ({ principal: { owner, actor }, uid }: Caller, endpoint = ENDPOINT) => ({
  endpoint,
  caller: { owner, actor, uid },
});

describe("the provisioner's reply", () => {
  const service = someone({ owner: OWNER, actor: "service" });
  beforeAll(() => register(ENDPOINT, OWNER));

  test("PA.10 covers only the given lifecycle and endpoint", async () => {
    const alice = someone({ owner: OTHER, actor: "alice" });
    const list = ["com.example.echo", "com.example.echo:audit@all", "com.example.other", "serve"];
    await grant(alice, list);
    expect(await callerView(context(), service, argsOf(alice))).toEqual({
      capabilities: ["com.example.echo", "com.example.echo:audit@all"],
    });
    const successor = { ...alice, uid: generateLifecycleUid(randomBytes) };
    expect(await callerView(context(), service, argsOf(successor))).toEqual({ capabilities: [] });
  });

  test("PA.10 is empty for a missing, incomplete, deleted or malformed row", async () => {
    const [none, old, gone, odd] = ["none", "old", "gone", "odd"].map((actor) => someone({ owner: OTHER, actor }));
    if (none === undefined || old === undefined || gone === undefined || odd === undefined) throw new Error("four");
    await grant(old);
    await grant(gone, [ENDPOINT]);
    const key = `${OTHER}.gone.${gone.uid}`;
    const removed = await store.nc.request(
      jsApi.streamPurge(bucketStream(names.bucket.acl)),
      JSON.stringify({ filter: kvKey(names.bucket.acl, key) }),
      LONG_TIMEOUT,
    );
    expect(removed.json()).toMatchObject({ success: true });
    await put("acl", `${OTHER}.odd.${odd.uid}`, { v: 1, capabilities: [ENDPOINT] });
    for (const caller of [none, old, gone, odd]) {
      expect(await callerView(context(), service, argsOf(caller))).toEqual({ capabilities: [] });
    }
  });

  test("PA.10 reflects a narrowing immediately", async () => {
    const bob = someone({ owner: OTHER, actor: "bob" });
    await grant(bob, [ENDPOINT]);
    expect(await callerView(context(), service, argsOf(bob))).toEqual({ capabilities: [ENDPOINT] });
    await grant(bob, []);
    expect(await callerView(context(), service, argsOf(bob))).toEqual({ capabilities: [] });
  });

  test("PA.10 rejects another owner's endpoint and an unknown one identically", async () => {
    await register("com.example.theirs", OTHER);
    const alice = someone({ owner: OTHER, actor: "alice" });
    await grant(alice, ["com.example.theirs", "com.example.nothing"]);
    for (const endpoint of ["com.example.theirs", "com.example.nothing", "provisioner"]) {
      const refused = await failure(callerView(context(), service, argsOf(alice, endpoint)));
      expect(refused).toMatchObject({
        code: "permission-denied",
        outcome: "not-executed",
        message: `you do not serve the endpoint ${endpoint} in this space`,
      });
    }
    // Another actor of the same owner may: the name is the owner's.
    const other = someone({ owner: OWNER, actor: "other" });
    expect(await callerView(context(), other, argsOf(alice))).toEqual({ capabilities: [] });
  });

  test("an invalid registration does not establish ownership", async () => {
    const odd = "com.example.odd";
    const lead = `svc.${endpointToken(odd)}`;
    await put("records", `${lead}.${generateLifecycleUid(randomBytes)}.spec`, "text");
    await put("records", `${lead}.${generateLifecycleUid(randomBytes)}.spec`, { endpoint: ENDPOINT, owner: OTHER });
    expect((await failure(callerView(context(), service, argsOf(service, odd)))).code).toBe("permission-denied");
    await register(odd, OWNER);
    expect(await callerView(context(), service, argsOf(service, odd))).toEqual({ capabilities: [] });
  });

  test("reports no restrictions in an open space", async () => {
    expect(await callerView(context("open"), service, argsOf(service))).toEqual({ capabilities: null });
  });

  test.each([
    ["an invalid name", { ...argsOf(service), endpoint: "Com.Example" }],
    ["a wildcard for an owner", { endpoint: ENDPOINT, caller: { owner: "*", actor: "a", uid: service.uid } }],
    ["a wildcard for an actor", { endpoint: ENDPOINT, caller: { owner: OWNER, actor: ">", uid: service.uid } }],
    ["an invalid UID", { endpoint: ENDPOINT, caller: { owner: OWNER, actor: "a", uid: "x.y" } }],
    ["an extra field", { ...argsOf(service), capabilities: ["com.example.echo"] }],
  ])("rejects %s", (_, args) => {
    expect(CallerViewArgs.safeParse(args).success).toBe(false);
  });
});

describe("the server's descriptor", () => {
  /** Serves the endpoint as an actor of the owner; the provisioner answers from the rows until it is taken away. */
  async function serving(deadlineMs = 20_000): Promise<{ served: ServedEndpoint; provisioner: Foreign }> {
    const me = someone(principal(OWNER, "service"));
    const provisioner = await startForeign({
      nc: store.nc,
      space: SPACE,
      endpoint: EndpointName.Provisioner,
      commands: {
        "caller-view": async ({ request, subject, answer }) => {
          const { owner, actor, uid } = subject;
          const from: Caller = { principal: { owner, actor }, uid };
          try {
            return await callerView(context(), from, CallerViewArgs.parse(request.args));
          } catch (thrown) {
            const { code, message } = thrown as CotalError;
            answer({ ok: false, error: { code, message, outcome: "not-executed" } });
            return undefined;
          }
        },
      },
    });
    const call = createCaller({
      nc: server.nc,
      space: SPACE,
      caller: me,
      name: "service",
      inboxPrefix: server.inboxPrefix,
      denials: watchDenials(server.nc),
      random: randomBytes,
    });
    const served = await serveEndpoint({
      nc: server.nc,
      space: SPACE,
      endpoint: ENDPOINT,
      instanceId: generateLifecycleUid(randomBytes),
      epoch: 1,
      contract,
      handlers: handlersOf(ECHO, {
        say: () => Promise.resolve("hello"),
        audit: () => Promise.resolve("all is well"),
        poke: () => Promise.resolve(undefined),
      }),
      registrationRevision: () => 1,
      view: trustedView({ call, endpoint: ENDPOINT, contract, deadlineMs }),
      checkTarget: () => Promise.resolve(),
      concurrency: 16,
      perCaller: 16,
      onServed: () => undefined,
      now: () => performance.now(),
    });
    onTestFinished(() => served.stop());
    return { served, provisioner };
  }

  const bare = { op: { endpoint: ENDPOINT, command: "describe" }, args: undefined };
  const described = async (caller: Caller, claims: object = {}) => {
    const over = { ...bodyOf("describe", caller), ...bare, ...claims };
    const [heard] = await ask(requester.nc, "describe", { caller, over, at: { endpoint: ENDPOINT } });
    return heard?.reply;
  };
  const shown = async (caller: Caller, claims?: object) => {
    const reply = await described(caller, claims);
    const { commands } = readDescriptor(reply?.ok === true ? reply.data : undefined);
    return commands.map(({ name, modes }) => (modes === undefined ? name : `${name} ${modes.join(" ")}`));
  };

  test("PA.10 follows each caller's ledger row, not its claims", async () => {
    await register(ENDPOINT, OWNER);
    const { provisioner } = await serving();
    onTestFinished(() => provisioner.stop());
    const [alice, auditor, guest] = [
      someone(principal(OTHER, "alice")),
      someone(principal(OTHER, "auditor")),
      someone(principal(OPEN_OWNER, "guest")),
    ];
    await grant(alice, [ENDPOINT]);
    await grant(auditor, [`${ENDPOINT}:audit`]);
    expect(await shown(alice)).toEqual(["say", "poke self"]);
    expect(await shown(auditor)).toEqual(["audit"]);
    const claims = { capabilities: [ENDPOINT, `${ENDPOINT}:audit`], auth: "admin", view: "all", owner: OWNER };
    expect(await shown(guest, claims)).toEqual([]);
  });

  test("PA.10 is unavailable until the provisioner returns", async () => {
    await register(ENDPOINT, OWNER);
    const first = await serving();
    const alice = someone(principal(OTHER, "alice"));
    await grant(alice, [ENDPOINT]);
    await first.provisioner.stop();
    expect(await described(alice)).toMatchObject({
      ok: false,
      error: { code: "unavailable", outcome: "not-executed" },
    });
    await first.served.stop();
    const second = await serving();
    onTestFinished(() => second.provisioner.stop());
    expect(await shown(alice)).toEqual(["say", "poke self"]);
  });

  test("PA.10 is unavailable after a short deadline if the provisioner hangs", async () => {
    await register(ENDPOINT, OWNER);
    const { provisioner } = await serving(300);
    await provisioner.stop();
    const silent = await startForeign({
      nc: store.nc,
      space: SPACE,
      endpoint: EndpointName.Provisioner,
      commands: { "caller-view": () => NOTHING },
    });
    onTestFinished(() => silent.stop());
    expect(await described(someone(principal(OTHER, "alice")))).toMatchObject({
      ok: false,
      error: { code: "unavailable" },
    });
    await expect.poll(() => silent.received).toHaveLength(1);
  });
});
