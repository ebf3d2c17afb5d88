/** Listing, describing and calling endpoints from the CLI. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { builtinContract } from "../../shared/profiles/builtin-contracts.ts";
import { type Item, cli, stopAllProcesses, matching } from "../support/programs/cli.ts";
import { type Foreign, NOTHING, startForeign } from "../support/endpoints/foreign-endpoint.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;
beforeAll(async () => {
  space = await startLocalSpace();
});
afterAll(async () => {
  await space.stop();
  stopAllProcesses();
});

async function refused(code: number, ...args: string[]): Promise<Item | undefined> {
  const ran = await space.run(...args, "--json");
  expect({ args, code: ran.code, out: ran.out }).toMatchObject({ args, code });
  return ran.items().at(-1);
}

describe("discovery", () => {
  test("endpoints lists registered instances, optionally by name", async () => {
    const named = (items: readonly Item[]) => new Set(items.map(({ endpoint }) => endpoint));
    // `cotal up` has waited for every registration.
    const found = await space.json("endpoints");
    expect(named(found)).toEqual(new Set(["provisioner", "auth", "delivery"]));
    expect(found.find(({ endpoint }) => endpoint === "provisioner")).toMatchObject({
      kind: "endpoint",
      instanceId: matching(/^[a-z0-9]{26,32}$/),
      state: "ready",
      protocol: { v: 2 },
      clusterDigests: builtinContract("provisioner").clusterDigests,
    });
    expect(named(await space.json("endpoints", "auth"))).toEqual(new Set(["auth"]));
    expect(await space.json("endpoints", "com.acme.none")).toEqual([]);
    expect((await space.run("endpoints")).out).toMatch(/endpoint +last reported state +epoch +instance/);
  });

  test("describe lists commands and effects, or one command's verified schemas", async () => {
    const [whole] = await space.json("describe", "provisioner");
    expect(whole).toMatchObject({ kind: "descriptor", endpoint: "provisioner", protocol: { v: 2 } });
    const { commands } = builtinContract("provisioner");
    expect(((whole?.["commands"] ?? []) as { name: string }[]).map(({ name }) => name).toSorted()).toEqual(
      [...commands.keys()].toSorted(),
    );
    const { commands: reads } = builtinContract("delivery");
    const [one] = await space.json("describe", "delivery", "roster");
    expect(one).toMatchObject({
      kind: "command",
      name: "roster",
      effect: "read",
      inputDigest: reads.get("roster")?.document.inputDigest,
      input: { schema: { properties: { limit: { maximum: 1000 } } } },
    });
    const text = (await space.run("describe", "provisioner")).out;
    expect(text).toMatch(/mint +writes/);
    expect((await space.run("describe", "delivery")).out).toMatch(/roster +reads/);
  });

  test("describe errors include advice", async () => {
    expect(await refused(3, "describe", "com.acme.none")).toMatchObject({
      code: "unavailable",
      message: matching(/com\.acme\.none/),
      next: matching(/cotal endpoints/),
    });
    expect(await refused(1, "describe", "provisioner", "nothing")).toMatchObject({ code: "not-found" });
    expect(await refused(2, "describe", "Not A Name")).toMatchObject({
      code: "bad-request",
      next: matching(/com\.acme/),
    });
  });
});

describe("call", () => {
  test("prints the reply and responder", async () => {
    const [answer] = await space.json("call", "provisioner", "space");
    expect(answer).toMatchObject({
      kind: "answer",
      data: { settings: { space: "main" } },
      epoch: expect.any(Number) as number,
    });
    expect(JSON.parse((await space.run("call", "provisioner", "space")).out)).toMatchObject({
      settings: { space: "main" },
    });
  });

  test("takes its arguments as JSON, from a file and from standard input", async () => {
    const folder = mkdtempSync(join(tmpdir(), "cotal-args-"));
    const file = join(folder, "args.json");
    const args = JSON.stringify({ change: { description: "from JSON" }, channel: "general" });
    writeFileSync(file, args);
    for (const given of [args, `@${file}`]) {
      const [answer] = await space.json("call", "provisioner", "channel-set", "--args", given);
      expect(answer).toMatchObject({ data: { config: { description: "from JSON" } } });
    }
    const piped = ["call", "provisioner", "channel-set", "--args", "-", "--json", "--state", space.state];
    const ran = await cli(piped, { input: args });
    expect(ran.items()[0]).toMatchObject({ data: { config: { description: "from JSON" } } });
    rmSync(folder, { recursive: true });
  });

  test("malformed input is a usage error and is not echoed", async () => {
    const secret = "a-secret-value";
    const [json, deadline, target] = await Promise.all([
      refused(2, "call", "provisioner", "space", "--args", `{"key":"${secret}`),
      refused(2, "call", "provisioner", "space", "--deadline", "soon"),
      refused(2, "call", "provisioner", "space", "--target", "somebody"),
    ]);
    expect(json).toMatchObject({ code: "bad-request", next: matching(/--args/) });
    expect(JSON.stringify(json)).not.toContain(secret);
    expect(deadline).toMatchObject({ message: matching(/15s/) });
    expect(target).toMatchObject({ next: matching(/cotal who/) });
  });

  test("rejects invalid arguments locally, with their location", async () => {
    expect(await refused(1, "call", "delivery", "roster", "--args", '{"limit":"many"}')).toMatchObject({
      code: "bad-request",
      outcome: "not-executed",
      message: matching(/\/limit/),
      next: matching(/cotal describe/),
    });
  });

  test("W135.02: a denied call names the subject", async () => {
    const args = JSON.stringify({ channel: "general" });
    expect(await refused(1, "call", "delivery", "history", "--args", args)).toMatchObject({
      code: "permission-denied",
      outcome: "not-executed",
      message: matching(/\.ep\.one\.delivery\.history\./),
    });
    expect(await refused(1, "cast", "delivery", "history", "--args", args)).toMatchObject({
      code: "permission-denied",
    });
  });

  test("an agent lists, describes and calls permitted commands", async () => {
    await space.json("whoami", "--as", "scout");
    expect((await space.json("endpoints", "--as", "scout")).length).toBeGreaterThan(0);
    expect(await space.json("call", "provisioner", "space", "--as", "scout")).toHaveLength(1);
    expect(await refused(1, "call", "provisioner", "limits-show", "--as", "scout")).toMatchObject({
      code: "permission-denied",
      outcome: "not-executed",
    });
  });
});

describe("scatter in an open space", () => {
  let open: LocalSpace;
  beforeAll(async () => {
    open = await startLocalSpace("--open");
  });
  afterAll(() => open.stop());

  test("W135.07: every instance that is registered answers", async () => {
    const [answer, whole] = await open.json("scatter", "provisioner", "space");
    expect(answer).toMatchObject({ kind: "answer", ok: true, data: { settings: { space: "main" } } });
    expect(whole).toMatchObject({ kind: "scattered", complete: true, expected: 1, answers: 1 });
    expect((await open.run("scatter", "provisioner", "space")).out).toContain("1 of 1 answered");
  });

  test("W135.07: an unreadable registry is failed-precondition, and an unanswered call exits with 4", async () => {
    // It is still registered but no longer responds.
    for (const name of ["provisioner", "delivery"] as const) process.kill(open.pid(name), "SIGSTOP");
    const [scattered, called] = await Promise.all(
      ["scatter", "call"].map((verb) => open.run(verb, "provisioner", "space", "--deadline", "800ms", "--json")),
    );
    for (const name of ["provisioner", "delivery"] as const) process.kill(open.pid(name), "SIGCONT");
    expect(scattered).toMatchObject({ code: 1, out: matching(/failed-precondition/) });
    expect(called?.code).toBe(4);
    expect(called?.items()).toMatchObject([{ kind: "error", code: "deadline-exceeded", outcome: "not-executed" }]);
  });

  test("W135.07: an unregistered name is failed-precondition, with advice", async () => {
    const ran = await open.run("scatter", "com.acme.none", "look", "--json");
    expect(ran.code).toBe(1);
    expect(ran.items()).toMatchObject([
      { kind: "error", code: "failed-precondition", next: matching(/cotal endpoints/) },
    ]);
  });

  test("a server that describes itself by another protocol version is not called", async () => {
    const nc = await connect({ servers: open.url });
    let stranger: Foreign | undefined;
    try {
      stranger = await startForeign({
        nc,
        space: "main",
        endpoint: "com.acme.later",
        commands: { describe: () => ({ protocol: { v: 3 } }), look: () => NOTHING },
      });
      const ran = await open.run("call", "com.acme.later", "look", "--json");
      expect(ran.code).toBe(1);
      expect(ran.items()).toMatchObject([{ code: "unsupported-version", outcome: "not-executed" }]);
      expect(stranger.received.map(({ subject }) => subject.command)).toEqual(["describe"]);
    } finally {
      await stranger?.stop();
      await nc.close();
    }
  });
});
