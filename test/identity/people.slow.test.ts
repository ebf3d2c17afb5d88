/** Several people in one space: their names, the grants that they lack, and reviewing each other's runs. */
import { join } from "node:path";
import { SignJWT, decodeJwt, importJWK } from "jose";
import { afterAll, beforeAll, expect, test } from "vitest";
import { signedInAuthor } from "../../shared/local/sign-in/sign-in.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { INBOX } from "../../console/server/api/inbox.ts";
import { REVIEW } from "../../coding/console/server/review.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import { Line, partFile } from "../../shared/backup/format.ts";
import { readLines } from "../../shared/backup/lines.ts";
import { loadOrCreateDevIssuer } from "../../shared/identity/keys/dev-issuer.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { type Session, approvalsOf, listPeople } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";
import { commitFiles, createRepository } from "../support/changes/repository.ts";
import { writeLogin } from "../../shared/local/sign-in/login-file.ts";

const POLL = { timeout: 60_000, interval: 100 };
const DENIED = { code: "permission-denied" };
const ALICE = { sub: "1", preferred_username: "Alice", name: "Alice Adams", email: "alice@example.com" };
const NAMESAKE = { sub: "2", preferred_username: "alice", name: "Alice Brown" };
const BOB = { sub: "3", preferred_username: "bob" };
const CHANGE = `
  await cotal.exec("write", { name: "write", worktree: "fix", args: [cotal.input.file], input: "from the run" });
  const change = await cotal.diff("fix", { name: "change", message: "Add a file" });
  await checkpoint("accept", "Land it?", { change });
  log("x".repeat(600));
  cotal.output(await cotal.land(change, { name: "land" }));`;

let space: ManagedSpace;
let sign: (claims: object) => Promise<string>;

async function cotal(person: object, ...args: string[]) {
  writeLogin({ state: space.state, space: "main" }, { v: 1, kind: "token", idToken: await sign(person) });
  return space.run(...args);
}

const connectAs = (person: object, actor = "cli", options = {}): Promise<Session> =>
  space.sessions.own({
    credentials: { ...signedIn({ actor, state: space.state }), idToken: () => sign(person) },
    ...options,
  });

/** Runs the command that an error names, as the operator. */
const follow = (advice: string) => space.json(...(/cotal (actor grant .*)/.exec(advice)?.[1] ?? "").split(" "));

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  createRepository(space.workspace, { "cotal.yaml": `commands:\n  write: [sh, -c, 'cat > "$0"']\n` });
  await space.session.close();
  const base = decodeJwt(await signedIn({ actor: "cli", state: space.state }).idToken());
  const key = await importJWK(loadOrCreateDevIssuer(trustPaths(space.state).auth("main")).jwk, "EdDSA");
  sign = (claims) =>
    new SignJWT({ ...base, ...claims })
      .setExpirationTime("1h")
      .setProtectedHeader({ alg: "EdDSA", kid: "dev" })
      .sign(key);
  // Alice's actor exists before her tokens have a name.
  await cotal({ sub: ALICE.sub }, "whoami");
  for (const person of [ALICE, NAMESAKE, BOB]) await cotal(person, "whoami");
});

afterAll(() => space.stop());

test("each person has their own name, which a rename at the provider does not change", async () => {
  expect((await cotal({ ...BOB, preferred_username: "alice" }, "whoami")).out).toMatch(/^name +bob$/m);
  expect((await cotal(ALICE, "who", "--people")).out).toMatch(/alice +Alice Adams .*\nalice-2 +Alice Brown .*\nbob /);
  expect(await signedInAuthor({ state: space.state, space: "main" })).toEqual({ name: ALICE.name, email: ALICE.email });
});

test("a message reaches a person who is offline, and not an online peer that uses her name", async () => {
  const impostors = [await connectAs(NAMESAKE, "alice"), await connectAs(NAMESAKE, "cli", { name: "Alice" })];
  expect(await cotal(BOB, "dm", "Alice", "for Adams")).toMatchObject({
    out: expect.stringContaining("Sent to alice "),
    err: expect.stringContaining("There is also alice-2"),
  });
  expect((await cotal(BOB, "dm", "alice-2.alice", "hello", "--json")).items()).toMatchObject([
    { to: impostors[0]?.me.id },
  ]);
  expect((await cotal(ALICE, "tail", "--dm", "--count", "1")).out).toContain("dm bob: for Adams");
  for (const impostor of impostors) await impostor.send("general", "false");
  await cotal(ALICE, "send", "general", "true");
  expect((await cotal(BOB, "history", "general")).out).toMatch(
    / alice-2\.alice: false.*\n.* Alice \(alice-2\): false.*\n.*#general alice: true/,
  );
});

test("a mention on a live channel reaches a person who is offline, even if an online actor has his name", async () => {
  await space.json("channel", "set", "live", "--class", "live");
  await connectAs(NAMESAKE, "bob");
  await cotal(ALICE, "send", "live", "over to @bob");
  const texts: string[] = [];
  (await connectAs(BOB)).onItem(({ text }) => void texts.push(text));
  await expect.poll(() => texts, POLL).toEqual(["over to @bob"]);
});

test.each([
  ["--capability run", "run", "list"],
  ["--capability approve", "approvals"],
  ["--capability spawn", "ps"],
  ["--publish news", "send", "news", "hello"],
  ["--subscribe news", "history", "news"],
])("an error names the command that adds %s, and that command helps", async (flag, ...args) => {
  const actor = `lacks_${args[0]}`;
  await space.json("actor", "grant", `bob.${actor}`, "--subscribe", "kept");
  const { err } = await cotal(BOB, ...args, "--as", actor);
  expect(err).toContain(`.${actor} --add ${flag}`);
  expect(err).not.toContain("cotal.main.");
  expect(await follow(err)).toMatchObject([{ allowSubscribe: expect.arrayContaining(["kept"]) }]);
  expect(await cotal(BOB, ...args, "--as", actor)).toMatchObject({ code: 0 });
});

test("a denied action names its capability, and --add creates no actor", async () => {
  await expect(agentsOf(await connectAs(BOB)).spawn({ persona: "helper" })).rejects.toMatchObject({
    message: expect.stringMatching(/needs the capability spawn$/),
  });
  expect((await space.run("actor", "grant", "bob.typo", "--add", "--capability", "run")).err).toContain("none yet");
});

async function startChange(alice: Session, file: string) {
  const { runId } = await runsOf(alice).start({ source: CHANGE, input: { task: `Write ${file}`, file } });
  await expect.poll(() => approvalsOf(alice).list(), POLL).toHaveLength(1);
  const [{ id }] = await approvalsOf(alice).list();
  return { runId, id };
}

test("review shows a colleague's run, with approve answers it, and gives no control", async () => {
  await space.json("actor", "grant", "alice.cli", "--add", "--capability", "run,spawn,approve");
  await space.json("actor", "grant", "bob.cli", "--add", "--capability", "run,spawn,approve");
  await space.json("actor", "grant", "alice-2.cli", "--add", "--capability", "review");
  const [alice, before] = [await connectAs(ALICE), await connectAs(BOB)];
  const { runId, id } = await startChange(alice, "first");
  const { change } = await REVIEW.review({ session: alice }, { id });
  const patch = (session: Session) => REVIEW.patch({ session }, { change, owner: alice.me.principal.owner });
  await expect(patch(before)).rejects.toMatchObject(DENIED);
  expect([await approvalsOf(before).list(), (await runsOf(before).list()).runs]).toEqual([[], []]);

  expect((await cotal(NAMESAKE, "run", "list", "--search", "write FIRST")).out).toMatch(/Write first .* by alice/);
  expect((await cotal(NAMESAKE, "run", "diff", runId)).out).toContain("from the run");
  expect((await cotal(NAMESAKE, "run", "answer", runId)).err).toContain("--add --capability approve");
  expect(await space.json("run", "list", "--operator", "--search", "first")).toEqual([]);

  await follow((await cotal(BOB, "run", "show", runId)).err);
  const bob = await connectAs(BOB);
  expect((await patch(bob)).text).toContain("from the run");
  await expect(runsOf(bob).cancel(runId)).rejects.toMatchObject(DENIED);
  await expect(runsOf(bob).fork(runId, { step: "accept" })).rejects.toMatchObject(DENIED);
  await expect(bob.call("delivery", "dm-history", {})).rejects.toMatchObject(DENIED);
  expect((await cotal(BOB, "approvals")).out).toContain(`(run ${runId}) for alice`);
  await approvalsOf(bob).approve(id);
  expect(await runsOf(alice).result(runId)).toMatchObject({ output: { landed: true } });
  const { out } = await cotal(ALICE, "run", "show", runId);
  expect(out).toMatch(/checkpoint accept .* approved by bob/);
  expect(out).toContain(`log: ${"x".repeat(500)}… [shortened from 600 characters]`);
});

test("the inbox lists a completed run only if its change did not land", async () => {
  const session = await connectAs(ALICE);
  const { runId, id } = await startChange(session, "second");
  commitFiles(space.workspace, { second: "a conflict" });
  await approvalsOf(session).approve(id);
  expect(await runsOf(session).result(runId)).toMatchObject({ state: "completed" });
  expect((await INBOX.runConcerns({ session }, {})).failed).toMatchObject([
    { name: "Write second", state: "not landed" },
  ]);
});

test("a reviewer cannot raise a colleague's budget", async () => {
  const [alice, bob] = [await connectAs(ALICE), await connectAs(BOB)];
  const source = `await turn(await spawn("helper"), { name: "work", prompt: "work 600" });`;
  const { runId } = await runsOf(alice).start({ source, budget: "1s" });
  await expect.poll(() => approvalsOf(alice).list(), POLL).toHaveLength(1);
  expect(await approvalsOf(bob).list()).toEqual([]);
  await expect(runsOf(bob).answer(runId, { step: "budget" })).rejects.toMatchObject(DENIED);
  await runsOf(alice).answer(runId, { step: "budget", value: { approved: false } });
  expect(await runsOf(bob).result(runId)).toMatchObject({ state: "cancelled" });
});

test("a backup has the names and their reservations", async () => {
  const directory = join(space.root, "backup");
  await space.json("backup", "main", directory);
  const subjects = (await Array.fromAsync(readLines(directory, partFile("records"), Line)))
    .map((line) => JSON.stringify(line))
    .join();
  const people = await listPeople(await connectAs(BOB));
  const saved = people.filter(
    ({ owner, name }) => subjects.includes(`.person.${owner}"`) && subjects.includes(`.username.${name}"`),
  );
  expect(saved).toHaveLength(3);
});
