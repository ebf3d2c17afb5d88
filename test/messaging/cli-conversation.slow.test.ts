/** CLI commands, JSON output and exit codes in a space from `cotal up`. */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { renewIfExpiring } from "../../cli/identity/identity.ts";
import { resolveTarget } from "../../cli/core/connection/target.ts";
import { readCredsFile } from "../../shared/identity/keys/creds.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { cli, eventually, including, matching, startCli, textsOf } from "../support/programs/cli.ts";
import { until } from "../support/until.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;
beforeAll(async () => {
  space = await startLocalSpace("--auth", "static");
});
afterAll(() => space.stop());

/** Starts a tail and waits until it has joined. */
async function tailing(...args: string[]) {
  const tail = space.start("tail", "--json", ...args);
  await tail.waitForOutput('"kind":"joined"');
  return tail;
}

describe("messaging", () => {
  test("A.01: tail shows another agent's post once, live, with its sender", async () => {
    const tail = await tailing("--as", "bob", "--channel", "general", "--count", "2", "--timeout", "20");
    const [first] = await space.json("send", "#general", "hello", "bob", "--as", "alice");
    await space.json("send", "general", "again", "--as", "alice");
    const ran = await tail.ended;
    const items = ran.items();
    expect(ran.code).toBe(0);
    expect(textsOf(items)).toEqual(["hello bob", "again"]);
    expect(items[0]).toMatchObject({ kind: "channel", channel: "general", historical: false, from: { name: "alice" } });
    expect(items[0]?.["id"]).toBe(first?.["id"]);
    expect(JSON.stringify(items[0]?.["from"])).toMatch(/"id":"u_[a-z2-7]{26}\.alice"/);
    expect(first).toMatchObject({ kind: "sent", channel: "general", stream: "CHAT_main", duplicate: false });
  });

  test("a direct message reaches an offline actor by principal or name", async () => {
    const away = await space.json("tail", "--as", "dora", "--dm", "--timeout", "0.3");
    expect(away).toEqual([]);
    const dora = (
      await space.json("mint", "--owner", "acme", "--actor", "eve", "--out", join(space.state, "eve.creds"))
    )[0];
    const [sent] = await space.json("dm", String(dora?.["principal"]), "while you were away", "--as", "alice");
    expect(sent).toMatchObject({ kind: "sent", to: dora?.["principal"], stream: "DM_main" });
    const got = await space.json(
      "tail",
      "--creds",
      join(space.state, "eve.creds"),
      "--dm",
      "--count",
      "1",
      "--timeout",
      "20",
    );
    expect(got[0]).toMatchObject({ kind: "dm", from: { name: "alice" }, historical: false });
    expect(got[0]).not.toHaveProperty("channel");

    const tail = await tailing("--as", "finn", "--channel", "finns", "--dm", "--count", "1", "--timeout", "20");
    await space.json("dm", "finn", "by name", "--as", "alice");
    expect(textsOf((await tail.ended).items())).toEqual(["by name"]);
  });

  test("what was printed is acknowledged: a second tail does not show it again", async () => {
    await space.json("tail", "--as", "gus", "--dm", "--timeout", "0.3");
    const gus = await principalOf("gus");
    await space.json("dm", gus, "one", "--as", "alice");
    await space.json("dm", gus, "two", "--as", "alice");
    const first = await space.json("tail", "--as", "gus", "--dm", "--count", "1", "--timeout", "20");
    const second = await space.json("tail", "--as", "gus", "--dm", "--count", "1", "--timeout", "20");
    expect([...textsOf(first), ...textsOf(second)].toSorted()).toEqual(["one", "two"]);
    expect(await space.json("tail", "--as", "gus", "--dm", "--timeout", "2")).toEqual([]);
  });

  test("rejects an ambiguous name and lists both matches", async () => {
    const creds = ["t1", "t2"].map((actor) => join(space.state, `${actor}.creds`));
    const tails = [];
    for (const [index, actor] of ["t1", "t2"].entries()) {
      await space.json(
        "mint",
        "--owner",
        "acme",
        "--actor",
        actor,
        "--name",
        "twin",
        "--subscribe",
        "twins",
        "--out",
        creds[index] ?? "",
      );
      tails.push(await tailing("--creds", creds[index] ?? "", "--channel", "twins", "--timeout", "30"));
    }
    await eventually(
      () => space.json("who"),
      (members) => members.filter(({ name }) => name === "twin").length === 2,
    );
    const ran = await space.run("dm", "twin", "which of you", "--as", "alice", "--json");
    const [error] = ran.items();
    expect(ran.code).toBe(1);
    expect(error).toMatchObject({ kind: "error", code: "conflict" });
    expect(String(error?.["message"])).toMatch(/\.t1\b.*\.t2\b/);
    for (const tail of tails) tail.process.kill("SIGINT");
    const ends = await Promise.all(tails.map((tail) => tail.ended));
    expect(ends.map((end) => [end.code, end.out])).toEqual([
      [0, ""],
      [0, ""],
    ]);
  });

  test("an unknown name is not found after a full roster read", async () => {
    const ran = await space.run("dm", "nobody", "hello", "--as", "alice", "--json");
    expect([ran.code, ran.items()[0]?.["code"]]).toEqual([1, "not-found"]);
  });

  test("A.12 W81.15 W81.16 W81.17: a role request can wait, be cancelled or be taken, and its sender is notified", async () => {
    const planes = async () => (await space.run("status", "--json")).items()[0]?.["planes"];
    await eventually(planes, (seen) => JSON.stringify(seen).includes('"bound"'));
    expect((await space.run("status")).out).toContain("Message delivery: available");
    const file = join(space.state, "reviewer.creds");
    await space.json("mint", "--owner", "acme", "--actor", "holder", "--role", "reviewer", "--out", file);
    const [asked] = await space.json("ask", "reviewer", "never mind", "--plain", "--as", "alice");
    expect(asked).toMatchObject({ kind: "sent", role: "reviewer", stream: "TASK_main" });
    expect(asked).not.toHaveProperty("waitsFor");
    const seq = String(asked?.["seq"]);
    const id = String(asked?.["id"]);
    const [waits] = await space.json("task", "status", seq, "--as", "alice");
    expect(waits).toEqual({ kind: "task", seq: Number(seq), state: "waiting", role: "reviewer" });
    const [cancelled] = await space.json("task", "cancel", seq, "--id", id, "--as", "alice");
    expect(cancelled).toMatchObject({ kind: "task", id, state: "cancelled", removal: "deleted" });
    const stranger = await space.run("task", "status", seq, "--as", "bob");
    expect([stranger.code, stranger.out]).toEqual([1, matching(/No record of request/)]);

    const tail = space.start("tail", "--json", "--role", "--creds", file, "--count", "1", "--timeout", "30");
    const [second] = await space.json("ask", "reviewer", "please look", "--plain", "--as", "alice");
    const shown = (await tail.ended).items();
    expect(textsOf(shown)).toEqual(["please look"]);
    expect(shown.find(({ kind }) => kind === "anycast")).toMatchObject({ role: "reviewer", seq: second?.["seq"] });
    const late = await space.run("task", "cancel", String(second?.["seq"]), "--as", "alice");
    expect([late.code, late.out]).toEqual([1, matching(/was taken by holder/)]);
    const told = await space.json("tail", "--dm", "--as", "alice", "--count", "1", "--timeout", "20");
    expect(told.find(({ kind }) => kind === "dm")).toMatchObject({
      notice: { event: "taken", seq: second?.["seq"], taker: { name: "holder" } },
    });
    expect((await space.run("task", "status", "x", "--as", "alice")).code).toBe(2);
  });

  test("without --plain, a holder that never replies gets the text, and the request stays open", async () => {
    const file = join(space.state, "silent.creds");
    await space.json("mint", "--owner", "acme", "--actor", "silent", "--role", "indexer", "--out", file);
    const sent = (await space.json("ask", "indexer", "rebuild", "--as", "alice")).at(-1);
    expect(sent).toMatchObject({ kind: "request-sent", id: matching(/^req_/), role: "indexer" });
    const shown = await space.json("tail", "--role", "--creds", file, "--count", "1", "--timeout", "30");
    expect(textsOf(shown)).toEqual(["rebuild"]);
    const status = await space.run("task", "status", String(sent?.["id"]), "--as", "alice", "--json");
    expect([status.code, status.items()[0]?.["state"]]).toEqual([5, "waiting"]);
  });

  test("who lists online agents but not one-shot commands", async () => {
    const tail = await tailing("--as", "hana", "--timeout", "30");
    const here = await eventually(
      () => space.json("who"),
      (all) => all.some(({ name }) => name === "hana"),
    );
    expect(here.find(({ name }) => name === "hana")).toMatchObject({ kind: "member", status: "idle", live: true });
    expect(here.map(({ name }) => name)).not.toContain("operator");
    tail.process.kill("SIGTERM");
    expect((await tail.ended).code).toBe(0);
    const left = await eventually(
      () => space.json("who", "--all"),
      (all) => all.every(({ name, live }) => name !== "hana" || live === false),
    );
    expect(left.find(({ name }) => name === "hana")).toMatchObject({ status: "offline", live: false });
  });

  test("history reads back, oldest first, marked historical, cut to a limit", async () => {
    for (const text of ["a", "b", "c"]) await space.json("send", "past", text, "--as", "alice");
    const items = await space.json("history", "#past", "--limit", "2", "--as", "bob");
    expect(textsOf(items)).toEqual(["b", "c"]);
    expect(items.map(({ historical }) => historical)).toEqual([true, true]);
    expect(await space.json("history", "empty-one", "--as", "bob")).toEqual([]);
  });

  test("the text can come from standard input, and may begin with a dash after --", async () => {
    const piped = await cli(["send", "piped", "-", "--as", "alice", "--state", space.state], {
      input: "from a pipe\n",
    });
    const dashed = await cli(["send", "--as", "alice", "--state", space.state, "piped", "--", "-1 for that"]);
    expect([piped.code, dashed.code]).toEqual([0, 0]);
    expect(textsOf(await space.json("history", "piped", "--as", "bob"))).toEqual(["from a pipe", "-1 for that"]);
  });
});

async function principalOf(actor: string): Promise<string> {
  const all = await space.json("who", "--all");
  return String(all.find(({ name }) => name === actor)?.["id"]);
}

describe("credentials", () => {
  test("mint writes an owner-only file, prints the grant and never overwrites", async () => {
    const file = join(space.state, "worker.creds");
    const args = ["mint", "--owner", "acme", "--actor", "worker", "--subscribe", "general,team.>", "--role", "dev"];
    const [minted] = await space.json(...args, "--out", file);
    expect(minted).toMatchObject({
      kind: "minted",
      file,
      subscribe: ["general", "team.>"],
      publish: ["general", "team.>"],
      role: "dev",
    });
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(Number(minted?.["expires"])).toBeGreaterThan(Date.now() / 1000 + 86_400);
    const before = readFileSync(file, "utf8");
    expect((await space.run(...args, "--out", file)).code).toBe(1);
    expect(readFileSync(file, "utf8")).toBe(before);
  });

  test("mint changes no directory outside the state directory, and reuses its key after a crash", async () => {
    const folder = mkdtempSync(join(tmpdir(), "cotal-out-"));
    try {
      chmodSync(folder, 0o755);
      const file = join(folder, "a.creds");
      const args = ["mint", "--owner", "acme", "--actor", "repeat", "--out"] as const;
      const pending = join(space.state, "spaces", "main", "agents", "pending");
      const key = newKey("user");
      mkdirSync(pending, { recursive: true });
      const name = createHash("sha256").update(file).digest("hex").slice(0, 32);
      writeFileSync(join(pending, `${name}.nk`), key.seedText());
      const [minted] = await space.json(...args, file);
      expect(minted).toMatchObject({ kind: "minted", file });
      expect(readCredsFile(file).view.userKey).toBe(key.publicKey);
      expect(statSync(folder).mode & 0o777).toBe(0o755);
      expect(readdirSync(folder)).toEqual(["a.creds"]);
      expect(readdirSync(pending)).toEqual([]);
      expect((await space.run(...args, join(folder, "missing", "a.creds"))).code).toBe(1);
      expect(readdirSync(folder)).toEqual(["a.creds"]);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });

  test("a stored credential is renewed before expiry with the same identity", async () => {
    await space.json("send", "general", "x", "--as", "renewed");
    const file = join(space.state, "spaces", "main", "agents", "renewed.creds");
    const before = readCredsFile(file).view;
    const target = resolveTarget({ state: space.state });
    await renewIfExpiring(target, file, Date.now() / 1000);
    expect(readCredsFile(file).view).toEqual(before);
    const nextSecond = (Math.floor(Date.now() / 1000) + 1) * 1000;
    await until("a new credential would expire later", () => Date.now() >= nextSecond);
    await renewIfExpiring(target, file, (before.expires ?? 0) - 3600);
    const { expires = 0, ...after } = readCredsFile(file).view;
    expect({ ...after, expires: before.expires }).toEqual(before);
    expect(expires).toBeGreaterThan(before.expires ?? 0);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect((await space.run("send", "general", "y", "--as", "renewed")).code).toBe(0);
  });

  test("an unauthorised post or join is denied instead of timing out", async () => {
    const file = join(space.state, "narrow.creds");
    await space.json("mint", "--owner", "acme", "--actor", "narrow", "--out", file);
    const post = await space.run("send", "secret", "x", "--creds", file, "--json");
    const read = await space.run(
      "tail",
      "--channel",
      "secret",
      "--count",
      "1",
      "--timeout",
      "20",
      "--creds",
      file,
      "--json",
    );
    const past = await space.run("history", "secret", "--creds", file, "--json");
    expect([post, read, past].map((ran) => [ran.code, ran.items()[0]?.["code"]])).toEqual([
      [1, "permission-denied"],
      [1, "permission-denied"],
      [1, "permission-denied"],
    ]);
  });

  test("deprovision: the credential is refused from then on, a live connection is closed, a new one works", async () => {
    const file = join(space.state, "ended.creds");
    const [minted] = await space.json("mint", "--owner", "acme", "--actor", "ended", "--out", file);
    const tail = await tailing("--creds", file, "--timeout", "60");
    const [gone] = await space.json("deprovision", String(minted?.["principal"]));
    expect(gone).toMatchObject({ kind: "deprovisioned", principal: minted?.["principal"], uid: minted?.["uid"] });
    const end = await tail.ended;
    expect([end.code, end.items().at(-1)?.["kind"]]).toEqual([1, "error"]);
    const refused = await space.run("send", "general", "x", "--creds", file, "--json");
    expect([refused.code, refused.items()[0]?.["code"]]).toEqual([1, "unauthenticated"]);
    expect((await space.run("deprovision", String(minted?.["principal"]))).code).toBe(1);
    const again = join(space.state, "again.creds");
    const [successor] = await space.json("mint", "--owner", "acme", "--actor", "ended", "--out", again);
    expect(successor?.["uid"]).not.toBe(minted?.["uid"]);
    expect((await space.run("send", "general", "x", "--creds", again)).code).toBe(0);
  });

  test("state files are owner-only, and no process argument contains a seed", async () => {
    const ran = await cli(["status", "--json", "--state", space.state]);
    expect(ran.out).not.toMatch(/S[OAU][A-Z2-7]{50}/);
    expect(statSync(space.state).mode & 0o077).toBe(0);
    expect(statSync(join(space.state, "trust", "operator.nk")).mode & 0o077).toBe(0);
  });
});

describe("the space", () => {
  test("channel settings can be set, shown and removed", async () => {
    const [set] = await space.json(
      "channel",
      "set",
      "#ops",
      "--class",
      "live",
      "--window",
      "24h",
      "--description",
      "on call",
    );
    expect(set).toMatchObject({
      kind: "channel",
      channel: "ops",
      config: { deliveryClass: "live", replayWindow: "24h" },
    });
    await space.json("channel", "set", "ops", "--window", "none");
    const [defaults, ...channels] = await space.json("channels");
    expect(defaults?.kind).toBe("channel-defaults");
    const ops = channels.find(({ channel }) => channel === "ops");
    expect(ops).toMatchObject({
      effective: { deliveryClass: "live", replay: true },
      config: { description: "on call" },
    });
    expect(ops?.["config"]).not.toHaveProperty("replayWindow");
  });

  test("limits are shown, set and lifted", async () => {
    await space.json("limits", "set", "dm", "--age", "7d", "--count", "500");
    const [set] = await space.json("limits", "show");
    expect(set).toMatchObject({ kind: "limits", dm: { maxAgeSeconds: 604_800, maxPerSubject: 500 } });
    const [lifted] = await space.json("limits", "set", "dm", "--age", "none", "--count", "none");
    expect(lifted).toMatchObject({ dm: { maxAgeSeconds: null, maxPerSubject: null } });
  });

  test("A.04: adds a second, isolated space to the running broker", async () => {
    const [added] = await space.json("space", "add", "lab");
    expect(added).toMatchObject({ kind: "space", space: "lab", auth: "static" });
    await space.json("send", "general", "only in lab", "--as", "alice", "--space", "lab");
    expect(textsOf(await space.json("history", "general", "--as", "alice", "--space", "lab"))).toEqual(["only in lab"]);
    expect(textsOf(await space.json("history", "general", "--as", "alice"))).not.toContain("only in lab");
    const foreign = join(space.state, "spaces", "lab", "agents", "alice.creds");
    expect((await space.run("send", "general", "x", "--creds", foreign, "--json")).code).toBe(1);
  });

  test("W10.01: a join link sets the space and channels, and works with --server", async () => {
    const link = `cotal://127.0.0.1:${space.port}/main?channel=linked,team.x`;
    await space.json("send", "team.x", "in the link", "--as", "alice");
    const joined = await space.run("join", link, "--as", "bob", "--count", "1", "--timeout", "20", "--json");
    expect([joined.code, textsOf(joined.items())]).toEqual([0, ["in the link"]]);
    expect(joined.err).toContain('"channel":"linked"');
    const tailed = await space.run(
      "tail",
      "--server",
      link,
      "--as",
      "bob",
      "--count",
      "1",
      "--timeout",
      "20",
      "--json",
    );
    expect(textsOf(tailed.items())).toEqual(["in the link"]);
  });
});

describe("a durable channel", () => {
  test("W4.04 W7.13 an offline member gets missed posts, and leave ends and lists memberships", async () => {
    const here = await space.run("tail", "--as", "dora", "--channel", "kept", "--timeout", "1", "--json");
    expect(here.err).toContain('"state":"joined durable"');
    await space.json("send", "kept", "while away", "--as", "alice");
    const back = await space.run(
      "tail",
      "--as",
      "dora",
      "--channel",
      "kept",
      "--count",
      "1",
      "--timeout",
      "20",
      "--json",
    );
    expect(textsOf(back.items())).toEqual(["while away"]);
    expect((await space.run("leave", "--as", "dora", "--json")).items()).toMatchObject([
      { kind: "membership", channel: "kept", state: "joined" },
    ]);
    const left = await space.run("leave", "#kept", "--as", "dora", "--json");
    expect(left.items()).toMatchObject([{ kind: "left", channel: "kept", wasMember: true, state: "left" }]);
    expect((await space.run("leave", "--as", "dora", "--json")).items()).toEqual([]);
  });
});

describe("scripting", () => {
  test.each([
    ["an unknown command", ["nonsense"]],
    ["no command", []],
    ["a missing argument", ["send", "#general"]],
    ["a pattern instead of a channel", ["send", "team.>", "x", "--as", "alice"]],
    ["an unknown option", ["who", "--nope"]],
    ["an invalid number", ["tail", "--count", "many", "--as", "alice"]],
    ["a missing identity", ["send", "#general", "x"]],
    ["an invalid actor name", ["send", "#general", "x", "--as", "a.b"]],
    ["--as with --creds", ["send", "#general", "x", "--as", "a", "--creds", "b"]],
    ["an empty message", ["send", "#general", "", "--as", "alice"]],
    ["--plain with an agent", ["ask", "@bob", "x", "--plain", "--as", "alice"]],
    ["--plain with --wait", ["ask", "reviewer", "x", "--plain", "--wait", "--as", "alice"]],
    ["an invalid role", ["ask", "a.b", "x", "--as", "alice"]],
    ["nothing to set", ["limits", "set", "dm"]],
    ["a mode that does not exist", ["up", "--auth", "magic"]],
    ["--role without a role", ["tail", "--role", "--as", "alice"]],
  ])("A.08: %s exits with 2 and gives advice in text and JSON", async (_what, args) => {
    const [text, json] = await Promise.all([space.run(...args), space.run(...args, "--json")]);
    expect([text.code, json.code]).toEqual([2, 2]);
    expect(text.err).toMatch(/(?:^|\n)cotal: bad-request: .+\n {2}next: .+\n$/);
    expect(json.items()).toEqual([{ kind: "error", code: "bad-request", message: matching(/./), next: matching(/./) }]);
  });

  test("--json after -- is message text, so an error is still printed for people", async () => {
    const { code, out, err } = await cli(["send", "--state", space.state, "--as", "a.b", "general", "--", "--json"]);
    expect({ code, out, err }).toEqual({ code: 2, out: "", err: matching(/cotal: bad-request/) });
  });

  test("A.08: exits with 3 when the broker is unreachable", async () => {
    const ran = await space.run("who", "--server", "127.0.0.1:1", "--json");
    expect([ran.code, ran.items()[0]?.["code"]]).toEqual([3, "unavailable"]);
    const tail = await space.run("tail", "--as", "bob", "--server", "127.0.0.1:1", "--json");
    expect([tail.code, tail.items()[0]?.["code"]]).toEqual([3, "unavailable"]);
  });

  test("A.08: a tail that times out exits with 4 if it had a count, otherwise 0", async () => {
    const counted = await space.run("tail", "--as", "bob", "--channel", "quiet", "--count", "1", "--timeout", "0.5");
    const plain = await space.run("tail", "--as", "bob", "--channel", "quiet", "--timeout", "0.5");
    expect([counted.code, plain.code]).toEqual([4, 0]);
  });

  test("A.08: doctor finds nothing in a healthy space", async () => {
    const ran = await space.run("doctor", "--json");
    const { version } = manifest;
    expect(ran.items()).toEqual([{ kind: "doctor", findings: 0, checked: including("daemons", "space"), version }]);
    expect(ran.code).toBe(0);
  });

  test("piped output has no colour and escapes control characters", async () => {
    await space.json("send", "rude", "\u001b[2J\u001b]0;title\u0007gone\nalice: forged", "--as", "alice");
    const ran = await space.run("history", "rude", "--as", "bob");
    expect(ran.out).not.toContain("\u001b");
    expect(ran.out).toContain("\\u{1b}[2J");
    expect(ran.out.split("\n")[1]).toMatch(/^ {2}alice: forged/);
  });

  test.skipIf(!hasTerminal())("on a terminal there is colour, and none under NO_COLOR", () => {
    const line = `"${process.execPath}" cli/bin.js status --state "${space.state}"`;
    expect(onTerminal(line)).toContain("\u001b[32m");
    expect(onTerminal(`NO_COLOR=1 ${line}`)).not.toContain("\u001b[");
  });

  test("exits quietly when the pipe closes", async () => {
    const tail = startCli([
      "tail",
      "--as",
      "bob",
      "--channel",
      "general",
      "--state",
      space.state,
      "--json",
      "--timeout",
      "30",
    ]);
    await tail.waitForOutput('"kind":"joined"');
    tail.process.stdout?.destroy();
    await space.json("send", "general", "nobody reads this", "--as", "alice");
    expect((await tail.ended).code).toBe(0);
  });
});

/** `script` of util-linux gives a command a terminal. */
function hasTerminal(): boolean {
  return spawnSync("script", ["--version"]).status === 0;
}

function onTerminal(line: string): string {
  const { NO_COLOR: _no, FORCE_COLOR: _force, CI: _ci, ...env } = process.env;
  return spawnSync("script", ["-qec", line, "/dev/null"], {
    encoding: "utf8",
    env: { ...env, TERM: "xterm-256color" },
    stdio: ["ignore", "pipe", "pipe"],
  }).stdout;
}
