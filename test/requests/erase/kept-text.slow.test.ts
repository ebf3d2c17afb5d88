/** A role that keeps the text of answered requests, and erasing that text. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { withDaemons } from "../../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace, startLocalSpace } from "../../support/spaces/local-space.ts";
import { newBackup, runErase, searchFolder, searchStreams } from "./markers.ts";

const POLL = { timeout: 60_000, interval: 500 };
let space: LocalSpace;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("manager"));
});
afterAll(() => space.stop());

const rolesKeepingText = async (where = space) =>
  (await where.json("task", "keep-text")).map(({ role }) => String(role));
const shownText = async (id: string, where = space) =>
  /^ *text:? +(.*)$/m.exec((await where.run("task", "show", id)).out)?.[1];

/** Returns once the role's queue has forgotten the request. */
async function ask(role: string, text: string): Promise<string> {
  const { id, state } = (await space.json("ask", role, text, "--wait", "--no-keep-text")).at(-1);
  expect(state).toBe("answered");
  const queued = async () =>
    (await searchStreams(space, text.split("-")[0])).filter((place) => place.includes(".svc."));
  await expect.poll(queued, POLL).toEqual([]);
  return String(id);
}

test("the demo's roles keep a question, a backup has it, and after an erasure no store or backup does", async () => {
  await space.json("init", "--demo", join(space.root, "demo"));
  const [erased, other] = [await ask("lead", "annx-question"), await ask("lead", "bobx-question")];
  expect(await shownText(erased)).toBe("annx-question");
  // The lead has passed the question on to its two peers.
  const rows = (await searchStreams(space, "annx")).filter((place) => place.includes(".request."));
  expect(rows).toHaveLength(3);
  const before = await newBackup(space);
  expect(searchFolder(before, "annx")).toContain("annx-question in requests.jsonl");

  expect(await runErase(space, erased)).toMatchObject({ removed: { requests: 3 } });

  expect(await shownText(erased)).toBe("(erased)");
  expect(await searchStreams(space, "annx")).toEqual([]);
  const after = await newBackup(space);
  expect(searchFolder(after, "annx")).toEqual([]);

  const restored = await createLocalSpace();
  onTestFinished(() => restored.stop());
  await restored.json("restore", after, "--port", String(restored.port));
  await restored.up();
  expect([await shownText(erased, restored), await shownText(other, restored)]).toEqual(["(erased)", "bobx-question"]);
  expect((await rolesKeepingText(restored)).toSorted()).toEqual(["lead", "orders", "policy"]);
});

test("a role keeps nothing unless it is told to, and a team file changes only that setting", async () => {
  const file = join(space.root, "desk.yaml");
  const apply = async (...lines: string[]): Promise<string> => {
    const agents = "agents: { clerk: { agent: scripted, role: desk } }";
    writeFileSync(file, ["apiVersion: cotal/v1", "kind: Mesh", agents, ...lines].join("\n"));
    return (await space.run("team", "up", file)).out;
  };
  await apply();
  await space.json("task", "limits", "desk", "--max-open-requests", "7");
  const first = await ask("desk", "firstx-question");

  expect(await apply("roles: { desk: { keepRequestText: true } }")).toContain("Keeping the text of requests to desk");
  const second = await ask("desk", "secondx-question");
  expect(await space.json("ps")).toContainEqual(expect.objectContaining({ name: "clerk" }));
  expect(await apply("keepRequestText: true")).not.toContain("text of requests");
  expect(await apply("keepRequestText: true", "roles: { desk: { keepRequestText: false } }")).toContain("No longer");
  const third = await ask("desk", "thirdx-question");

  const shown = [await shownText(first), await shownText(second), await shownText(third)];
  expect(shown).toEqual(["(no longer stored)", "secondx-question", "(no longer stored)"]);
  expect(await space.json("task", "limits", "desk")).toMatchObject([{ perCaller: { maxOpenRequests: 7 } }]);

  await space.json("task", "keep-text", "desk");
  await space.json("task", "limits", "desk", "--remove");
  await apply();
  expect(await rolesKeepingText()).toContain("desk");
  await space.json("task", "keep-text", "desk", "--off");
  expect(await rolesKeepingText()).not.toContain("desk");
});
