/** Sign-in links, request checks and permissions. */
import { expect, test } from "vitest";
import { readDirectMessages } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { expectText } from "../browser.ts";
import { MARKUP, alice, connectAs, expectAccessible, headersOf, page, space, statusOf } from "./shared.ts";

export function accessCases(): void {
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
      await statusOf(
        "/cli/login",
        {},
        {
          credentials: { kind: "static", file: "a.creds" },
          isOperator: false,
          hasProject: false,
          actsAsOperator: false,
        },
      ),
    ).toBe(400);
    expect((await fetch(space.url)).headers.get("content-security-policy")).toMatch(/^default-src 'none'(?!.*unsafe)/);
  });

  test("another owner's run is invisible", async () => {
    const { runId } = await runsOf(await space.openStranger("stranger", "run")).start({ source: "cotal.output(1);" });
    expect(await statusOf("/api/run", await headersOf(page), { runId })).toBe(404);
  });

  test("a user sees only what is granted, and revocation clears an open page", async () => {
    await space.json("actor", "grant", "guest", "--subscribe", "lobby,side.>");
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
    const sent = await alice.dm(`${alice.me.principal.owner}.guest`, "hello guest");
    await expectText(guest, "nav", "@alice");
    expect((await alice.proof.trace(sent)).found).toMatchObject([{ recipients: [{ state: "waiting" }] }]);
    await expectText(guest, ".message", "welcome");
    await alice.send("lobby", "still here?");
    await expectText(guest, ".message", "still here?");
    // The server cannot subscribe to all of this user's channels, so it has to poll for this post.
    await alice.send("side.room", "psst");
    await expectText(guest, "nav", "#side.room");
    const reader = await connectAs("guest");
    expect((await readDirectMessages(reader)).messages.map(({ text }) => text)).toEqual(["hello guest"]);

    await space.run("actor", "revoke", "guest");
    await expectText(guest, ".sign-in", "your access was removed");
    expect(await guest.content()).not.toContain("welcome");
    expect(await statusOf("/api/me", headers)).toBe(401);
    expect((await command.ended).items().at(-1)).toMatchObject({ code: "unauthenticated" });
    await guest.close();
  });
}
