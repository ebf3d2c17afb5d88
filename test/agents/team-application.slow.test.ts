/** `cotal team up` with actors, services, publications and schedules. Each test continues from the one before. */
import { once } from "node:events";
import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { ORDERS } from "../../examples/support-triage/orders/service.mts";
import { teamActorName } from "../../shared/agents/files/team-application.ts";
import { fromSecret, withSecret } from "../../shared/local/signed-in.ts";
import { hostEndpoint } from "../../shared/sdk/endpoint/index.ts";
import { connect } from "../../shared/sdk/index.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { clientOf, messageOf } from "../a2a/support.ts";

const DAEMONS = withDaemons("manager", "workflow", "a2a");
const SECTIONS = {
  agents: { helper: { agent: "scripted", role: "help" } },
  actors: {
    orders: {},
    sorter: { role: "sort", allowPublish: ["general"] },
    shop: { kind: "caller", capabilities: ["run", ORDERS.endpoint] },
  },
  services: { [ORDERS.endpoint]: "orders" },
  publications: { status: { workflow: "status.js", callers: ["shop"] }, sort: { role: "sort", callers: ["shop"] } },
  schedules: { report: { workflow: "status.js", cron: "0 9 * * *", input: '"17"', capabilities: [ORDERS.endpoint] } },
};
const STATUS = `cotal.output((await cotal.call("${ORDERS.endpoint}", "look-up", { order: Number(cotal.input) }, { name: "a" })).status);`;

let space: LocalSpace;
let file: string;

beforeAll(async () => {
  space = await startLocalSpace(DAEMONS);
  file = join(space.root, "cotal.yaml");
  writeFileSync(join(space.root, "status.js"), STATUS);
  write();
});
afterAll(() => space.stop());

function write(changes = {}) {
  writeFileSync(file, JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", name: "shop", ...SECTIONS, ...changes }));
}
const team = (...args: string[]) => space.json("team", "--file", file, ...args);
const failure = async (...args: string[]) => (await space.run("team", "--file", file, ...args)).err;
/** Returns each change as `ACTION TYPE NAME`. */
const changes = async (...args: string[]) =>
  (await team(...args))
    .filter(({ action }) => action !== undefined && action !== "keep")
    .map(({ action, type = "agent", name }) => `${String(action)} ${String(type)} ${String(name)}`);
const secretOf = async (actor: string) => (await team("secret", actor))[0] as { file: string; token: string };
const actors = async (at = space) =>
  Object.fromEntries((await at.json("actor", "list")).map((row) => [String(row["principal"]).split(".")[1], row]));
const names = async (field: string, ...command: string[]) => (await space.json(...command)).map((item) => item[field]);

async function callerOf(publication: string) {
  const published = (await space.json("agent", "published")).find(({ name }) => name === publication);
  return clientOf(String(published?.["url"]), (await secretOf("shop")).token);
}
const answerOf = async (publication: string, text: string) =>
  (await (await callerOf(publication)).send(messageOf(text))).artifacts?.[0].parts[0].text;

const EVERYTHING = [
  "create actor team_shop",
  "create actor orders",
  "create actor sorter",
  "create actor shop",
  "create actor schedule_report",
  `create service ${ORDERS.endpoint}`,
  "start agent helper",
  "create publication status",
  "create publication sort",
  "create schedule report",
];

test("a dry run shows the difference, and someone else's file grants nothing", async () => {
  expect(await changes("up", "--dry-run")).toEqual(EVERYTHING);
  expect(await failure("up", "--as", "guest")).toContain("only the space's operator can apply the section actors");
  expect(Object.keys(await actors()).filter((name) => name !== "cli")).toEqual([]);
});

test("an apply that is killed can be repeated, and a further one changes nothing", async () => {
  const running = space.start("team", "--file", file, "up");
  await running.waitForOutput("Created actor orders");
  running.process.kill("SIGKILL");
  await running.ended;
  expect(await changes("up")).toEqual(expect.arrayContaining(EVERYTHING.slice(-4)));

  const state = async () => [await actors(), await space.json("agent", "published"), await secretOf("shop")];
  const before = await state();
  expect(await changes("up")).toEqual([]);
  expect(await state()).toEqual(before);
  expect((await actors())["cli"]["capabilities"]).not.toContain("serve");
});

test("the space's age limits change only if the file has a retention", async () => {
  const ages = async () => {
    const [{ dm, work }] = await space.json("limits", "show");
    return [dm.maxAgeSeconds, work.retentionSeconds].map((seconds) => seconds && seconds / 86_400);
  };
  const BOTH = ["update retention dm", "update retention work"];
  write({ retention: "14d" });
  expect(await changes("up", "--dry-run")).toEqual(BOTH);
  expect(await ages()).toEqual([null, null]);
  expect(await changes("up")).toEqual(BOTH);
  expect(await changes("up")).toEqual([]);
  write();
  expect(await changes("up")).toEqual([]);
  expect(await ages()).toEqual([14, 14]);

  write({ retention: "none" });
  expect(await changes("up")).toEqual(BOTH);
  expect(await ages()).toEqual([null, null]);
  write({ retention: "7d", actors: {}, services: {}, publications: {}, schedules: {} });
  expect(await failure("up", "--as", "guest")).toContain("only the space's operator can apply the section retention");
  write();
});

test("programs connect with their file alone, and a caller's token works only for its publications", async () => {
  space.defer((await hostEndpoint(fromSecret((await secretOf("orders")).file), ORDERS)).drain);
  const sorter = await connect(fromSecret((await secretOf("sorter")).file));
  onTestFinished(sorter.close);
  sorter.onRequest(({ text }) => `sorted ${text}`);

  expect(await answerOf("status", "17")).toBe("on its way");
  expect(await answerOf("sort", "this")).toBe("sorted this");
  await expect(connect(fromSecret((await secretOf("shop")).file))).rejects.toMatchObject({ code: "unauthenticated" });
});

test("a secret whose space cannot be found is an error at once", async () => {
  const { state: _, ...content } = JSON.parse(readFileSync((await secretOf("sorter")).file, "utf8"));
  const copy = join(space.root, "copy.secret");
  writeFileSync(copy, JSON.stringify(content));
  expect(() => withSecret(copy, { state: join(space.root, "empty") })).toThrow("cannot find the token exchange");
  await (await connect({ servers: [space.url], credentials: withSecret(copy, { state: space.state }) })).close();
});

test("with a secret's file of 0.7.0, a program warns, and waits until its state directory has the space", async () => {
  const { owner, actor, secret } = JSON.parse(readFileSync((await secretOf("sorter")).file, "utf8"));
  const [old, state] = [join(space.root, "old.secret"), join(space.root, "mounted-later")];
  writeFileSync(old, JSON.stringify({ space: "main", owner, actor, secret }));
  const warning = once(process, "warning");
  const connecting = connect({ servers: [space.url], credentials: withSecret(old, { state }) });
  expect(await warning).toMatchObject([{ code: "COTAL_SPACE_NOT_FOUND" }]);
  symlinkSync(space.state, state);
  await (await connecting).close();
});

test("an edit changes the grant and the schedule, and keeps the secret", async () => {
  const before = await secretOf("sorter");
  const report = { ...SECTIONS.schedules.report, cron: "* * * * * *" };
  write({ actors: { ...SECTIONS.actors, sorter: { role: "sort" } }, schedules: { report } });
  expect(await changes("up")).toEqual(["update actor sorter", "update schedule report"]);
  expect(await secretOf("sorter")).toEqual(before);
  expect(await actors()).toMatchObject({ sorter: { allowPublish: [] }, team_shop: { allowPublish: [] } });
  await expect
    .poll(() => names("state", "run", "list"), { timeout: 60_000 })
    .toSatisfy((states) => states.filter((state) => state === "completed").length > 1);
  write();
  await team("up");
});

test("what the team did not create is neither taken over nor removed, and the rest only with --prune", async () => {
  await space.json("actor", "secret", "mine", "--print", "--no-parent", "--capability", "serve");
  await space.json("agent", "publish", "own", "--role", "help", "--caller", "mine");
  await space.json("run", "schedule", "set", join(space.root, "status.js"), "--cron", "0 9 * * *", "--name", "own");
  write({ actors: { ...SECTIONS.actors, mine: {} } });
  expect(await failure("up")).toContain("an actor named mine exists outside this team");
  write({ publications: { own: SECTIONS.publications.sort } });
  expect(await failure("up")).toContain("own is already published outside this team");
  write({ publications: { sort: { role: "srot", callers: ["shop"] } } });
  expect(await failure("up")).toContain("nobody has the role srot");
  write({ schedules: { own: SECTIONS.schedules.report } });
  expect(await failure("up")).toContain("a schedule named own exists outside this team");

  write({ publications: { status: SECTIONS.publications.status }, schedules: {} });
  const surplus = ["publication sort", "schedule report", "actor schedule_report"];
  expect(await changes("up")).toEqual(surplus.map((what) => `leave ${what}`));
  expect(await changes("up", "--prune")).toEqual(surplus.map((what) => `remove ${what}`));
  expect(await names("name", "agent", "published")).toEqual(["own", "status"]);
  expect(await names("schedule", "run", "schedule", "list")).toEqual(["own"]);
  expect(await actors()).toMatchObject({ mine: { state: "active" }, schedule_report: { state: "revoked" } });

  write();
  expect(await changes("up")).toEqual([
    "create actor schedule_report",
    "create publication sort",
    "create schedule report",
  ]);
  await space.json("actor", "revoke", "mine");
  await space.json("agent", "unpublish", "own");
});

test("a secret that works elsewhere is replaced only with --renew", async () => {
  const { file: path, token } = await secretOf("shop");
  const caller = await callerOf("status");
  rmSync(path);
  expect(await failure("up")).toContain("the actor shop has a secret that is not in");
  expect(await caller.httpStatus()).toBe(200);
  expect(await changes("up", "--renew", "shop")).toEqual(["renew actor shop"]);
  expect((await secretOf("shop")).token).not.toBe(token);
  await expect.poll(caller.httpStatus, { timeout: 60_000 }).toBe(401);
  expect(await answerOf("status", "17")).toBe("on its way");
});

test("a restore ends the secrets, and applying renews them, except that of a revoked actor", async () => {
  const backup = join(space.root, "backup");
  await space.json("actor", "revoke", "orders");
  await space.json("backup", "main", backup);
  await space.json("actor", "revoke", "sorter");
  expect(await changes("up")).toEqual(["skip actor orders", "skip actor sorter"]);
  expect(await failure("secret", "sorter")).toContain("--renew sorter");

  const original = space;
  const restored = await createLocalSpace();
  original.defer(restored.stop);
  onTestFinished(() => void (space = original));
  space = restored;
  await space.json("restore", backup, "--port", String(space.port));
  cpSync(join(original.state, "spaces/main/teams"), join(space.state, "spaces/main/teams"), { recursive: true });
  await space.up([DAEMONS]);
  expect((await space.run("doctor")).out).toMatch(/a restore has ended the secret of .*\.shop\b/);

  expect(await changes("up")).toEqual(
    expect.arrayContaining([
      "renew actor shop",
      "skip actor orders",
      "skip actor sorter",
      `create service ${ORDERS.endpoint}`,
    ]),
  );
  expect(await actors()).toMatchObject({ orders: { state: "revoked" }, sorter: { state: "revoked" } });
  expect((await space.run("doctor")).out).not.toContain("a restore has ended");

  expect(await changes("up", "--renew", "orders,sorter")).toEqual(["create actor orders", "create actor sorter"]);
  space.defer((await hostEndpoint(fromSecret((await secretOf("orders")).file), ORDERS)).drain);
  expect(await answerOf("status", "17")).toBe("on its way");
});

test.each([
  ["its token stays", false, "keep"],
  ["a token that was replaced after the backup is replaced again", true, "renew"],
])("after a restore with --keep-caller-tokens, %s", async (_title, isReplaced, action) => {
  const [original, { token }] = [space, await secretOf("shop")];
  const backup = join(space.root, `backup-${action}`);
  await space.json("backup", "main", backup);
  if (isReplaced) await team("up", "--renew", "shop");
  const restored = await createLocalSpace();
  original.defer(restored.stop);
  onTestFinished(() => void (space = original));
  space = restored;
  await space.json("restore", backup, "--port", String(space.port), "--keep-caller-tokens");
  const folder = "spaces/main/teams";
  if (isReplaced) cpSync(join(original.state, folder), join(space.state, folder), { recursive: true });
  await space.up([DAEMONS]);

  expect(await team("up", "--actors-only")).toContainEqual(expect.objectContaining({ name: "shop", action }));
  expect(await changes("up")).not.toContain("renew actor shop");
  const { url } = (await space.json("agent", "published")).find(({ name }) => name === "sort");
  expect(await clientOf(String(url), token).httpStatus()).toBe(isReplaced ? 401 : 200);
  expect((await failure("secret", "shop")).includes("only that caller has it")).toBe(!isReplaced);
  await space.json("down");
});

test("team down stops the agents, and with --prune removes the rest", async () => {
  expect(await changes("down")).toEqual(expect.arrayContaining(["stop agent helper", "leave publication status"]));
  await team("down", "--prune");
  expect(await space.json("agent", "published")).toEqual([]);
  expect(await actors()).toMatchObject({ shop: { state: "revoked" } });
});

test("team down --prune removes the publications of a team whose own actor is revoked", async () => {
  write({
    name: "ended",
    actors: { buyer: { kind: "caller" } },
    services: {},
    schedules: {},
    publications: { buy: { role: "help", callers: ["buyer"] } },
  });
  await team("up");
  await space.json("actor", "revoke", teamActorName("ended"));
  expect(await changes("down", "--prune")).toContain("remove publication buy");
  expect(await space.json("agent", "published")).toEqual([]);
});

test("while nobody is signed in, a new team belongs to the deployment", async () => {
  const { principal } = (await actors())["cli"];
  await space.json("logout");
  const publications = { help: { role: "help", callers: ["web"] } };
  write({ name: "other", actors: { web: { kind: "caller" } }, services: {}, publications, schedules: {} });
  const { url } = (await team("up")).find(({ type }) => type === "publication") ?? {};
  const { token } = await secretOf("web");
  expect(token.split(".")[0]).not.toBe(String(principal).split(".")[0]);
  expect(await clientOf(String(url), token).send(messageOf("Hello"))).toMatchObject({
    status: { state: "TASK_STATE_COMPLETED" },
  });
  expect(await changes("up")).toEqual([]);
});
