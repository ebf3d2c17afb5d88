/** The web console in Chromium, against a real space. The tests share one space and run in order. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { signedIn } from "../../cli/signed-in.ts";
import { type Session, readDirectMessages } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { sigkill } from "../support/managed-space.ts";
import { accessibilityProblems, click, expectText, sendMessage } from "./browser.ts";
import { expectLongChannel, expectLongRun, numbered } from "./sizes.ts";
import { type ConsoleSpace, startConsoleSpace } from "./space.ts";

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });

const MARKUP = "<img src=x onerror=alert(1)><b>bold</b>";

let space: ConsoleSpace;
let page: Page;
let alice: Session;

const connectAs = (actor: string): Promise<Session> => space.openSession(signedIn({ actor, state: space.state }));
const assertNoProblems = (): void => expect(space.problems.splice(0)).toEqual([]);

beforeAll(async () => {
  space = await startConsoleSpace();
  page = space.page;
  alice = await connectAs("alice");
});
afterEach(assertNoProblems);
afterAll(() => space.stop());

async function expectAccessible(subject = page): Promise<void> {
  expect.soft(await accessibilityProblems(subject)).toEqual([]);
}

async function expectMarkupAsText(...selectors: string[]): Promise<void> {
  for (const selector of selectors) await expectText(page, selector, MARKUP);
  expect(await page.locator("main :is(img, b, script)").count()).toBe(0);
}

async function headersOf(subject: Page): Promise<Record<string, string>> {
  const [cookie] = await subject.context().cookies();
  return {
    origin: space.url,
    cookie: `${cookie?.name}=${cookie?.value}`,
    "x-console-key": await subject.evaluate<string>("localStorage.getItem('key')"),
  };
}

async function statusOf(path: string, headers: Record<string, string>, body: object = {}): Promise<number | undefined> {
  const sent = request(space.url + path, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
  });
  const [response] = (await once(sent.end(JSON.stringify(body)), "response")) as [IncomingMessage];
  return response.resume().statusCode;
}

test("the first page loads under 150 KB of compressed JavaScript", async () => {
  await expectText(page, ".empty", "No messages yet");
  const bytes = await page.evaluate<number>(
    "performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('.js')).reduce((sum, file) => sum + file.encodedBodySize, 0)",
  );
  expect(bytes).toBeGreaterThan(10_000);
  expect(bytes).toBeLessThan(150_000);
});

describe("conversations", () => {
  test("sends a message, follows its delivery, and replies", async () => {
    await expect.poll(async () => (await alice.join("general")).state).toBe("joined durable");
    await sendMessage(page, "hello **team**");
    await expectText(page, ".markdown strong", "team");
    await expectText(page, ".message", "Waiting for alice");
    alice.onItem(() => undefined);
    await expectText(page, ".message", "Handled by alice");
    const { id } = await alice.send("general", "ready?");
    await click(page.locator(".message", { hasText: "ready?" }), "Reply");
    await sendMessage(page, "yes");
    await expectText(page, ".message blockquote", "alice: ready?");
    expect(await alice.history("general", { limit: 1 })).toMatchObject([{ text: "yes", replyTo: id }]);
  });

  test("Markdown cannot add elements, images or script links", async () => {
    const links = `[a](javascript:alert(1)) [b](/health) [c](${space.url}/#link=x) ![d](https://example.invalid/d.png)`;
    await alice.send("general", `${">".repeat(5000)} deep`);
    await alice.send("general", `${MARKUP}\n\n<script>alert(1)</script>\n\n${links}\n\n| h |\n|-|\n| ${MARKUP} |`);
    await expectMarkupAsText(".markdown td");
    expect(await page.locator(".markdown a").allTextContents()).toEqual(["Image: d"]);
    await expectAccessible();
  });

  test("direct messages in both directions survive a reload", async () => {
    await alice.dm(space.session.me.id, "private question");
    await page.getByRole("link", { name: "@alice" }).click();
    await expectText(page, ".message", "private question");
    await sendMessage(page, "private answer");
    await expectText(page, ".message", "private answer");
    await page.reload();
    await expect
      .poll(() => page.locator(".markdown").allTextContents())
      .toEqual(["private question", "private answer"]);
  });

  test("pages through a long channel", () => expectLongChannel(space, 200));
});

describe("agents", () => {
  test("spawns an agent, answers its permission request, and controls it", async () => {
    space.writePersona("careful", "agent: scripted", "permissions: ask", `description: "${MARKUP}"`);
    await page.goto("/agents");
    await click(page, "Spawn agent");
    await page.getByLabel("Persona").selectOption("careful");
    await expectMarkupAsText("select");
    await expectAccessible();
    await click(page, "Spawn");
    await sendMessage(page, `run ${MARKUP}`);
    await expect.poll(() => page.title(), { timeout: 60_000 }).toBe("(1) Agents · Cotal");
    await expectMarkupAsText("[data-kind=prompt]", "[data-kind=permission]");
    await expectAccessible();
    await page.getByRole("link", { name: "See approvals" }).click();
    await expectMarkupAsText(".approval");
    await click(page, "Deny");
    await expectText(page, ".empty", "Nothing is waiting");
    await page.goBack();
    await expectText(page, ".badge", "idle");
    await sendMessage(page, "work 600");
    await expectText(page, "[data-kind=prompt]", "work 600");
    await page.click("nav a[href='/agents']");
    await expectText(page, "tr", /working.*work/i);
    await page.goBack();
    for (const [button, state] of [
      ["Interrupt", "idle"],
      ["Pause", "paused"],
      ["Resume", "idle"],
    ] as const) {
      await click(page, button);
      await expectText(page, ".badge", state);
    }
    await click(page, "Despawn");
    await click(page, "Despawn careful");
    await expectText(page, ".badge", /stopping|stopped/);
  });

  test("lists agents, and types into a terminal", async () => {
    space.writePersona("shell", "agent: terminal", "command: [sh]");
    await space.json("actor", "grant", "named", "--name", MARKUP);
    (await connectAs("named")).setPresence({ activity: MARKUP });
    await space.agents.spawn({ persona: "shell" });
    await page.goto("/agents");
    await expectMarkupAsText("td a", "td.wide");
    await expectAccessible();
    await page.getByRole("link", { name: "shell" }).click();
    const frame = page.frameLocator("iframe");
    await frame.getByText("Shift+Tab leaves").waitFor();
    await frame.locator("textarea").pressSequentially("echo is$((6*7))\n");
    await frame.getByText("is42").waitFor();
  });
});

describe("runs", () => {
  test("starts a run, approves its checkpoint, sees it finish, and forks it", async () => {
    const source = `await parallel({ left: () => sleep("1ms"), right: () => sleep("1ms") });
      log("${MARKUP}");
      const answer = await checkpoint("ship", cotal.input, { schema: { canary: "boolean", percent: "number", why: "string" } });
      cotal.output(answer.value);`;
    await page.goto("/runs");
    await click(page, "Start run");
    await page.fill("[name=name]", MARKUP);
    await page.fill("[name=source]", source);
    await page.fill("[name=input]", JSON.stringify(MARKUP));
    await click(page, "Start");
    await expectText(page, ".panel", /Waiting for a person's answer.*Line 3/);
    expect(await page.locator(".step code").allTextContents()).toEqual(["left", "right"]);
    await expectMarkupAsText("h1", ".prompt", ".panel pre:not(.source)");
    await expectAccessible();
    const runId = page.url().split("/").at(-1) ?? "";

    await page.goto("/approvals");
    await page.getByLabel("canary").selectOption("No");
    await page.getByLabel("percent").fill("2.5");
    await page.getByLabel("why").fill(MARKUP);
    await expectAccessible();
    await click(page, "Approve");
    await expectText(page, ".empty", "Nothing is waiting");
    await page.goto("/runs?state=completed");
    await expectMarkupAsText("td");
    await expectAccessible();
    await page.click("td a");
    await expectText(page, ".header .badge", "completed");
    expect((await space.runs.get(runId)).output).toEqual({ canary: false, percent: 2.5, why: MARKUP });
    for (const tab of ["Input and output", "Source", "Log"]) {
      await click(page, tab);
      await expectMarkupAsText("pre");
    }

    await click(page, "Timeline");
    await page.press("[role=listbox]", "End");
    await click(page, "Fork from here");
    await click(page, "Fork");
    await expectText(page, ".facts", `Forked from${runId}`);
    await expectMarkupAsText(".prompt", ".panel pre:not(.source)");
    await click(page, "Cancel run");
    await click(page, "Cancel the run");
    await expectText(page, ".header .badge", "cancelled");
  });

  test("renders only the visible part of a long timeline", () => expectLongRun(space, 80));
});

test("health shows daemons, findings, backlogs and role queues", async () => {
  space.writePersona("broken", "agent: unknown");
  await alice.dm((await connectAs("away")).me.id, "unread");
  await alice.ask("deploy", "anyone?");
  await page.goto("/health");
  await expectText(page, ".tiles .card", /^manager.*up$/);
  await expectText(page, ".finding", "1 persona file with errors");
  await expectText(page, "[aria-label=Backlogs] tr", "awayDirect messages1");
  await expectText(page, "[aria-label='Role queues'] tr", "deployRequests1");
  await expectAccessible();
});

test("a user's health view shows a check that fails, and leaves out one that is not permitted", async () => {
  await space.json("actor", "grant", "spawner", "--capability", "spawn");
  const { page: spawner, command } = await space.signInAs("spawner");
  await spawner.goto("/health");
  await expectText(spawner, ".finding", "1 persona file with errors");
  const [launcher, manager] = [space.pid("launcher"), space.pid("manager")];
  expect(launcher).toBeGreaterThan(0);
  // The launcher would restart the manager before the page noticed.
  process.kill(launcher, "SIGSTOP");
  try {
    sigkill(manager);
    await spawner.reload();
    await expectText(spawner, ".finding", "agents could not be checked");
    expect(await spawner.locator(".finding").count()).toBe(1);
  } finally {
    process.kill(launcher, "SIGCONT");
  }
  await expect.poll(() => space.agents.list(), { timeout: 80_000 }).toMatchObject({ unreachable: [] });
  await spawner.close();
  command.process.kill("SIGINT");
});

describe("access", () => {
  test("a link works once", async () => {
    await using second = await space.visit(space.link);
    await expectText(second, ".sign-in", "This link has been used");
    await expectAccessible(second);
  });

  test("a request needs the host, the origin, the cookie and the key", async () => {
    expect(await page.context().cookies()).toMatchObject([{ httpOnly: true, sameSite: "Strict" }]);
    const headers = await headersOf(page);
    const changes = [
      {},
      { host: "other.invalid" },
      { origin: "http://other.invalid" },
      { origin: "" },
      { cookie: "" },
      { "x-console-key": "" },
      { "content-type": "text/plain" },
    ];
    expect(await Promise.all(changes.map((change) => statusOf("/api/me", { ...headers, ...change })))).toEqual([
      200, 403, 403, 403, 401, 401, 400,
    ]);
    expect(await statusOf("/cli/login", headers)).toBe(403);
    expect(
      await statusOf("/cli/login", {}, { credentials: { kind: "static", file: "a.creds" }, isOperator: false }),
    ).toBe(400);
    expect((await fetch(space.url)).headers.get("content-security-policy")).toMatch(/^default-src 'none'(?!.*unsafe)/);
  });

  test("another owner's run is invisible", async () => {
    const { runId } = await runsOf(await space.openStranger("stranger", "run")).start({ source: "cotal.output(1);" });
    expect(await statusOf("/api/run", await headersOf(page), { runId })).toBe(404);
  });

  test("a user sees only what is granted, and revocation clears an open page", async () => {
    await space.json("actor", "grant", "guest", "--subscribe", "lobby");
    await space.json("channel", "set", "lobby", "--description", MARKUP);
    await alice.send("lobby", "welcome");
    const { page: guest, command } = await space.signInAs("guest");
    const headers = await headersOf(guest);
    for (const name of ["agents", "runs", "approvals"]) expect(await statusOf(`/api/${name}`, headers)).toBe(403);
    expect(await statusOf("/api/send", headers, { kind: "chat", to: "lobby", text: "hi" })).toBe(403);
    await guest.goto("/health");
    await expectText(guest, "main", "No requests are queued");
    await guest.goto("/conversations/channel/general");
    await expectText(guest, ".empty", "You do not have access");
    await guest.getByRole("link", { name: "#lobby" }).click();
    await expectText(guest, ".header", MARKUP);
    // This makes the server ask the command for a new bearer token.
    await space.run("actor", "rotate", "guest");
    await alice.dm(`${alice.me.principal.owner}.guest`, "hello guest");
    await expectText(guest, "nav", "@alice");
    await expectText(guest, ".message", "welcome");
    const reader = await connectAs("guest");
    expect((await readDirectMessages(reader)).messages.map(({ text }) => text)).toEqual(["hello guest"]);

    await space.run("actor", "revoke", "guest");
    await expectText(guest, ".sign-in", "your access was removed");
    expect(await guest.content()).not.toContain("welcome");
    expect(await statusOf("/api/me", headers)).toBe(401);
    expect((await command.ended).items().at(-1)).toMatchObject({ code: "unauthenticated" });
    await guest.close();
  });
});

test("shows that it is stale during a broker restart, and recovers with no gap or duplicate", async () => {
  const post = async (from: number, to: number): Promise<void> => {
    for (const text of numbered(from, to)) await alice.send("restart", text);
  };
  await page.goto("/conversations/channel/restart");
  await post(0, 10);
  await expectText(page, ".message", "message 9");
  await post(10, 20);
  // The launcher would restart the broker before the page noticed.
  const launcher = space.pid("launcher");
  expect(launcher).toBeGreaterThan(0);
  process.kill(launcher, "SIGSTOP");
  try {
    sigkill(space.pid("broker"));
    await expectText(page, ".stale", "out of date");
  } finally {
    process.kill(launcher, "SIGCONT");
  }
  await expect.poll(() => alice.send("probe", "up?"), { timeout: 80_000 }).toMatchObject({ kind: "chat" });
  await post(20, 30);
  await expectText(page, ".message", "message 29");
  await page.locator(".stale").waitFor({ state: "detached" });
  await sendMessage(page, "message 30");
  await expectText(page, ".message", "message 30");
  expect(await page.locator(".markdown").allTextContents()).toEqual(numbered(0, 31));
});
