/** The behaviour and warnings of `cotal up --open`. */
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";
import { cli, eventually, matching, textsOf } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

const FILLER = new Uint8Array(1e6);

let local: LocalSpace;
beforeAll(async () => {
  local = await startLocalSpace("--open");
});
afterAll(() => local.stop());

describe("an open space", () => {
  test("W12.04 step 6: a request to a role reaches exactly one of its holders, with kind anycast", async () => {
    const holders = ["r1", "r2", "r3"].map((actor) =>
      local.start("tail", "--as", actor, "--role", "reviewer", "--json", "--timeout", "110"),
    );
    await eventually(
      () => local.json("who"),
      (here) => here.filter(({ role }) => role === "reviewer").length === 3,
    );
    const sent = ["one", "two", "three"];
    for (const text of sent) {
      const [item] = await local.json("ask", "reviewer", text, "--plain", "--as", "alice");
      expect(item).toMatchObject({ kind: "sent", role: "reviewer", stream: "TASK_main" });
      expect(item).not.toHaveProperty("waitsFor");
    }
    await eventually(
      () => holders.flatMap((holder) => holder.items()),
      (items) => items.length >= sent.length,
      60_000,
    );
    for (const holder of holders) holder.process.kill("SIGINT");
    const got = (await Promise.all(holders.map((holder) => holder.ended))).flatMap((ran) => ran.items());
    expect(textsOf(got).toSorted()).toEqual(sent.toSorted());
    expect(got.map(({ kind, role }) => [kind, role])).toEqual(sent.map(() => ["anycast", "reviewer"]));
    expect(got[0]?.["from"]).toMatchObject({ id: "local.alice", name: "alice" });
  });

  test("a request that nobody took yet waits for its first holder", async () => {
    await local.json("ask", "later", "are you there", "--as", "alice");
    const got = await local.json("tail", "--as", "late", "--role", "later", "--count", "1", "--timeout", "20");
    expect(textsOf(got)).toEqual(["are you there"]);
  });

  test("a stored uid keeps the inbox between commands", async () => {
    await local.json("tail", "--as", "kim", "--dm", "--timeout", "0.3");
    await local.json("dm", "local.kim", "in between", "--as", "alice");
    const got = await local.json("tail", "--as", "kim", "--dm", "--count", "1", "--timeout", "20");
    expect(textsOf(got)).toEqual(["in between"]);
  });

  test("W9.01 up and status warn that identities are not verified", async () => {
    const again = await cli(["up", "--detach", "--state", local.state]);
    expect(again.out).toContain("OPEN SPACE");
    expect((await local.run("status")).out).toContain("identities are not verified");
    expect((await local.json("space", "show"))[0]).toMatchObject({ kind: "space", auth: "open" });
  });

  test.each([
    ["mint", ["mint", "--owner", "acme", "--actor", "x"]],
    ["deprovision", ["deprovision", "local.x"]],
    ["space add", ["space", "add", "lab"]],
    ["another mode", ["up", "--auth", "static", "--detach"]],
  ])("%s exits with 1 and suggests an alternative", async (_what, args) => {
    const ran = await local.run(...args, "--json");
    expect(ran.code).toBe(1);
    expect(ran.items()[0]).toMatchObject({ kind: "error", next: matching(/./) });
  });

  test("serves a second space once it is added, but not one that is merely named", async () => {
    await local.run("send", "general", "x", "--as", "alice", "--space", "typo");
    await local.run("down");
    for (const space of ["second", "main"]) {
      const up = await cli(["up", "--detach", "--json", "--state", local.state, "--space", space]);
      expect(up.code).toBe(0);
      if (space === "second") await local.run("down");
    }
    expect((await local.run("space", "show", "--space", "second")).code).toBe(0);
    const typo = await local.run("space", "show", "--space", "typo", "--json");
    expect([typo.code, typo.items()[0]?.["code"]]).toEqual([3, "unavailable"]);
  });

  test("F1.09 hosts no runs", async () => {
    const { code, err } = await local.run("run", "list");
    expect(code).not.toBe(0);
    expect(err).toContain("workflows need the auth mode user");
  });

  test("a join link without a secret is enough to enter", async () => {
    const link = `cotal://127.0.0.1:${local.port}/main?channel=open-door`;
    await local.json("send", "open-door", "come in", "--as", "alice");
    const got = await local.json("join", link, "--as", "guest", "--count", "1", "--timeout", "20");
    expect(textsOf(got)).toEqual(["come in"]);
  });

  test("PH.02: store drift is a finding that names the setting", async () => {
    expect((await local.run("doctor")).code).toBe(0);
    const nc = await connect({ servers: local.url });
    const jsm = await jetstreamManager(nc);
    const { config } = await jsm.streams.info("CHAT_main");
    await jsm.streams.update("CHAT_main", { ...config, discard: "new" as typeof config.discard });
    const ran = await local.run("doctor", "--json");
    await jsm.streams.update("CHAT_main", config);
    await nc.close();
    expect(ran.code).toBe(5);
    expect(ran.items()[0]).toMatchObject({
      kind: "finding",
      check: "store shape",
      message: matching(/CHAT_main: discard/),
    });
    expect((await local.run("doctor")).code).toBe(0);
  });

  test("doctor suggests a retention once results take 10 MB, and its command removes the finding", async () => {
    const nc = await connect({ servers: local.url });
    onTestFinished(() => nc.close());
    const store = (n: number) =>
      jetstream(nc).publish(`${spaceSubjects("main").epfAll.slice(0, -1)}filler.${n}`, FILLER);
    for (let n = 1; n < 10; n += 1) await store(n);
    expect((await local.run("doctor")).code).toBe(0);

    await store(10);
    const ran = await local.run("doctor", "--json");
    expect(ran.code).toBe(5);
    const [finding] = ran.items();
    expect(finding).toMatchObject({ check: "retention", level: "warning", message: matching(/take 10 MB/) });

    const [, command = ""] = String(finding?.["next"]).split(" cotal ");
    await local.json(...command.split(" "));
    expect((await local.run("doctor")).code).toBe(0);
  });
});
