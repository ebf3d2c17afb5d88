/** `cotal team up` after an edit of a persona: the agent keeps its work. Each test continues from the one before. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import { matching, withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

const POLL = { timeout: 30_000 };
let space: LocalSpace;
let file: string;
let session;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("manager"));
  file = join(space.root, "cotal.yaml");
  await edit("one");
  session = await space.sessions.own({ credentials: signedIn({ actor: "cli", state: space.state }) });
});
afterAll(() => space.stop());

function write(word: string, fields: object = {}) {
  const desk = { agent: "scripted", role: "desk", instructions: `Answer each request with "${word}"`, ...fields };
  writeFileSync(file, JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", agents: { desk } }));
}

function edit(word: string, fields?: object) {
  write(word, fields);
  return space.json("team", "up", file);
}

const desk = () => agentsOf(session).get("desk");
const log = async () => (await space.run("logs", "desk")).out;
const ask = (text: string, to: object = { role: "desk" }) => session.request(to, text);
const answerOf = async (request) => {
  const { state, text } = await (await request).result();
  return `${state}: ${text}`;
};

test("a running turn ends once, and the requests that wait get the new version", async () => {
  const { uid } = await desk();
  const running = await ask("work 3");
  await expect.poll(async () => (await desk()).state, POLL).toBe("working");
  await space.json("agent", "pause", "desk");
  const waiting = await Promise.all([ask("by role"), ask("by name", { agent: "desk" })]);
  await space.json("dm", "desk", "a waiting message");

  expect(await edit("two")).toMatchObject([{ name: "desk", action: "replace" }]);
  expect(await desk()).toMatchObject({ uid, state: "paused" });
  expect(await answerOf(running)).toBe("answered: [scripted] I pretended to work for 3 s.");
  await space.json("agent", "resume", "desk");
  expect(await Promise.all(waiting.map(answerOf))).toEqual(Array(2).fill("answered: [scripted] two"));
  await expect.poll(log, POLL).toContain("a waiting message");
  expect((await log()).match(/\bwork 3/g)).toHaveLength(1);
  expect(await edit("two")).toMatchObject([{ action: "keep" }]);
});

test("a turn that waits for an approval does not hold up the update, and asks again", async () => {
  const request = await ask("run npm test");
  await expect.poll(async () => (await desk()).state, POLL).toBe("waiting");
  const [before] = await space.json("approvals");
  await edit("three");
  const others = async () => (await space.json("approvals")).filter(({ id }) => id !== before["id"]);
  await expect.poll(others, POLL).toHaveLength(1);
  await space.json("approve", String((await others())[0]["id"]));
  expect(await answerOf(request)).toContain("That was approved");
});

test("its channels and its role follow the persona, in both directions", async () => {
  expect(await answerOf(ask("post news hello"))).toContain("I could not post");
  await edit("four", { role: "front", subscribe: ["news"], allowPublish: ["news"] });
  expect(await answerOf(ask("post news hello", { role: "front" }))).toContain("I posted that in news");
  await space.json("send", "news", "@desk first post");
  await expect.poll(log, POLL).toContain("first post");

  await edit("five", { allowSubscribe: ["news"] });
  await space.json("send", "news", "@desk second post");
  expect(await answerOf(ask("post news hello"))).toContain("I could not post");
  expect(await log()).not.toContain("second post");
  expect(await session.audience({ kind: "chat", channel: "news" })).toMatchObject({ reason: "no-members" });
  expect((await desk()).detail).toBeUndefined();
});

test("a version that cannot start fails the command, and the work waits for the next one", async () => {
  write("broken", { agent: "acp", permissions: "allow", command: [process.execPath, "-e", "process.exit(3)"] });
  expect(await space.run("team", "up", file)).toMatchObject({
    code: 1,
    err: matching(/desk does not start with its new persona.*\n.*requests and messages wait/),
  });
  const waiting = await Promise.all([ask("by role"), ask("by name", { agent: "desk" })]);
  await edit("six");
  expect(await Promise.all(waiting.map(answerOf))).toEqual(Array(2).fill("answered: [scripted] six"));
});

test("the next manager completes an update that waited for a turn", async () => {
  const running = await ask("work 4");
  await expect.poll(async () => (await desk()).state, POLL).toBe("working");
  write("seven");
  const updating = space.run("team", "up", file);
  await expect.poll(async () => (await desk()).detail, POLL).toContain("finishing its turn");
  process.kill(space.pid("manager"), "SIGKILL");
  expect(await answerOf(running)).toContain("I pretended to work for 4 s.");
  expect(await updating).toMatchObject({ code: 0 });
  expect(await answerOf(ask("and now?"))).toBe("answered: [scripted] seven");
  expect((await log()).match(/\bwork 4/g)).toHaveLength(1);
});

test("only its spawner updates an agent outside a team, and within its own permissions", async () => {
  await space.json("actor", "grant", "helper", "--capability", "spawn");
  const own = agentsOf(await space.sessions.own({ credentials: signedIn({ actor: "helper", state: space.state }) }));
  const define = (fields: string, word: string) =>
    own.definePersona("solo", `---\nagent: scripted\n${fields}\n---\nAnswer each request with "${word}"`);
  await define("", "old");
  await own.spawn({ persona: "solo" });
  await define("allowPublish: [secrets]", "wider");
  await expect(own.update("solo")).rejects.toMatchObject({ code: "permission-denied" });
  expect(await space.run("agent", "update", "solo")).toMatchObject({ code: 1, err: matching(/which spawned solo/) });
  expect(await answerOf(ask("hello", { agent: "solo" }))).toBe("answered: [scripted] old");

  await define("", "new");
  expect(await space.run("agent", "update", "solo", "--as", "helper")).toMatchObject({ out: "Updated solo.\n" });
  expect(await answerOf(ask("hello", { agent: "solo" }))).toBe("answered: [scripted] new");
});
