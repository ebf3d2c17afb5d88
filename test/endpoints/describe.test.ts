/** Descriptor visibility, and endpoint definitions that cannot be served. */
import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { z } from "zod";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { OPEN_OWNER, generateLifecycleUid, principal } from "../../shared/core/contract/principals.ts";
import { compileContract } from "../../shared/endpoints/contract/schema/contract.ts";
import { type ClusterDeclaration, defineCluster } from "../../shared/endpoints/contract/schema/declare.ts";
import { type TrustedView, readDescriptor } from "../../shared/endpoints/contract/schema/descriptor.ts";
import { createValidators } from "../../shared/endpoints/contract/schema/validators.ts";
import type { ServeOptions } from "../../shared/endpoints/server/serve.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { failure } from "../support/refusal.ts";
import {
  DESK,
  ENDPOINT,
  ask,
  bodyOf,
  contract,
  connectToBroker,
  issued,
  legacy,
  startDesk,
  verdict,
} from "../support/endpoints/desk.ts";

let broker: TestBroker;
let requester: Connection;
let server: Connection;
const guest = { principal: principal(OPEN_OWNER, "guest"), uid: generateLifecycleUid(randomBytes) };

beforeAll(async () => {
  broker = await startBroker();
  requester = await connectToBroker(broker.url, "requester");
  server = await connectToBroker(broker.url, "server");
});
afterAll(async () => {
  await requester.close();
  await server.close();
  await broker.stop();
});

const bare = { op: { endpoint: ENDPOINT, command: "describe" }, args: undefined };

async function described(caller = legacy): Promise<ReturnType<typeof readDescriptor>> {
  const [heard] = await ask(requester.nc, "describe", { caller, over: { ...bodyOf("describe", caller), ...bare } });
  expect(heard?.reply).toMatchObject({ ok: true });
  return readDescriptor(heard?.reply["data"]);
}

/** Serves with `over` for as long as the test runs. */
async function withDesk<T>(over: Partial<ServeOptions>, run: () => Promise<T>): Promise<T> {
  const desk = await startDesk(server.nc, over);
  try {
    return await run();
  } finally {
    await desk.stop();
  }
}

describe("the describe command", () => {
  test("PA.10 a public descriptor shows all of the contract to everybody, with the registration's revision", async () => {
    await withDesk({}, async () => {
      for (const caller of [legacy, issued, guest]) {
        const shown = await described(caller);
        expect(shown).toMatchObject({ endpoint: ENDPOINT, protocol: { v: 2 }, registrationRevision: 11 });
        expect(shown.commands.map(({ name }) => name)).toEqual(DESK.commands.map(({ name }) => name));
        expect(shown.clusters).toEqual([{ urn: "com.acme.desk.v1", revision: 4, digest: contract.clusterDigests[0] }]);
      }
    });
  });

  test("PA.10 two callers are each shown what the trusted view admits, whatever they claim", async () => {
    const views: Record<string, TrustedView> = {
      requester: { admits: (command, mode) => command === "put" || (command === "aim" && mode === "self") },
      guest: { admits: (command) => command === "ping" },
    };
    const asked: string[] = [];
    const view: ServeOptions["view"] = ({ principal: { actor } }) => {
      asked.push(actor);
      return Promise.resolve(views[actor]);
    };
    await withDesk({ publicDescriptor: false, view }, async () => {
      const mine = await described();
      expect(mine.commands.map(({ name, modes }) => [name, modes])).toEqual([
        ["put", undefined],
        ["aim", ["self"]],
      ]);
      const theirs = await described(guest);
      expect(theirs.commands.map(({ name }) => name)).toEqual(["ping"]);
      const claims = { ...bare, auth: "admin", view: "all", capabilities: ["put"] };
      const [heard] = await ask(requester.nc, "describe", {
        caller: guest,
        over: { ...bodyOf("describe", guest), ...claims },
      });
      expect(heard?.reply["data"]).toEqual(theirs);
      // The view is fetched for every request, so changes apply immediately.
      views["guest"] = { admits: () => false };
      expect(await described(guest)).toMatchObject({ commands: [], clusters: [] });
      expect(asked).toEqual(["requester", "guest", "guest", "guest"]);
    });
  });

  test.each<[string, Partial<ServeOptions>]>([
    ["no view provider is configured", { publicDescriptor: false }],
    ["the view provider returns nothing", { publicDescriptor: false, view: () => Promise.resolve(undefined) }],
    ["the endpoint is not registered yet", { registrationRevision: () => undefined }],
  ])("PA.10 when %s, only describe is unavailable", async (_, over) => {
    await withDesk(over, async () => {
      expect(await verdict(requester.nc, "describe", { over: bare })).toBe("unavailable not-executed");
      expect(await verdict(requester.nc, "put")).toBe("ok");
    });
  });

  test("an unreadable view fails as not executed, and the server continues", async () => {
    await withDesk(
      { publicDescriptor: false, view: () => Promise.reject(new Error("the store is away")) },
      async () => {
        expect(await verdict(requester.nc, "describe", { over: bare })).toBe("internal not-executed");
        expect(await verdict(requester.nc, "put")).toBe("ok");
      },
    );
  });
});

describe("invalid endpoints", () => {
  const one = (command: Partial<ClusterDeclaration["commands"][number]>): ServeOptions["contract"] =>
    compileContract(
      [
        defineCluster({
          urn: "com.acme.odd.v1",
          revision: 1,
          commands: [{ name: "odd", class: "ephemeral", effect: "read", output: z.null(), ...command }],
        }),
      ],
      createValidators(),
    );
  const handlers = { odd: () => Promise.resolve(null) };

  test.each<[string, Partial<ServeOptions>]>([
    [
      "a command with the guard trait",
      { contract: one({ traits: [{ urn: "ai.cotal.guarded", value: true }] }), handlers },
    ],
    ["a command with a price", { contract: one({ traits: [{ urn: "ai.cotal.priced", value: 1 }] }), handlers }],
    ["a command without a handler", { contract: one({}), handlers: {} }],
    [
      "a handler that is only inherited",
      { contract: one({ name: "valueof" }), handlers: Object.create({ valueof: 1 }) as object },
    ],
    ["a handler without a command", { contract: one({}), handlers: { ...handlers, other: handlers.odd } }],
  ] as never)(
    "%s: the endpoint is refused before it subscribes to anything",
    async (_, over: Partial<ServeOptions>) => {
      const before = server.nc.stats().outMsgs;
      expect(await failure(startDesk(server.nc, over))).toMatchObject({
        code: "failed-precondition",
        outcome: "not-executed",
        next: "fix its contract or handlers, then restart it",
      });
      expect(server.nc.stats().outMsgs).toBe(before);
      expect(await verdict(requester.nc, "odd", { answers: 0 })).toBe("silence");
    },
  );

  test("a targeted command needs a target check unless it targets the caller", async () => {
    const { checkTarget: _, ...over } = {
      checkTarget: undefined,
      contract: one({ modes: ["self", "owner"] }),
      handlers,
    };
    const options = { ...over, checkTarget: undefined } as unknown as Partial<ServeOptions>;
    expect(await failure(startDesk(server.nc, options))).toMatchObject({ code: "failed-precondition" });
    const self = { ...options, contract: one({ modes: ["self"] }) };
    await (await startDesk(server.nc, self)).stop();
  });

  test("other traits are allowed", async () => {
    const marked = one({ traits: [{ urn: "com.acme.slow", value: 1 }] });
    await withDesk({ contract: marked, handlers }, async () => {
      const { inputDigest, outputDigest } = marked.commands.get("odd")?.document ?? {};
      const op = { endpoint: ENDPOINT, command: "odd", inputDigest, outputDigest };
      expect(await verdict(requester.nc, "odd", { over: { op, args: undefined } })).toBe("ok");
    });
  });
});
