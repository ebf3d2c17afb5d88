/** `cotal task` for the operator, in each kind of local space. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { REQUEST_ADMIN_CLUSTER } from "../../shared/requests/contract/admin.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { longOnly } from "../support/harness/long-only.ts";

const ONLY_OPERATOR = { code: 1, err: expect.stringContaining("only the operator") };
const HOSTILE = "\u001b[2Jdown\n  retry     req_forged";

describe("in a space with sign-in", () => {
  let space: LocalSpace;
  let shop: Session;
  let isBroken = true;

  async function actor(name: string, ...flags: string[]): Promise<Session> {
    await space.json("actor", "grant", name, ...flags);
    const role = flags[0] === "--role" ? flags[1] : undefined;
    return space.sessions.own({ credentials: signedIn({ actor: name, state: space.state }), role });
  }

  beforeAll(async () => {
    space = await startLocalSpace();
    shop = await actor("shop");
    (await actor("billing")).onRequest(() => "paid");
    (await actor("helper", "--role", "triage")).onRequest(async ({ text, ask }) => {
      await Promise.all(["one", "two"].map((question) => ask({ agent: "billing" }, question)));
      if (isBroken) throw new Error(text);
      return "repaired";
    });
  });
  afterAll(() => space.stop());

  test("the operator finds a failed request, reads it without --as, and retries it", async () => {
    const { id } = await (await shop.request({ role: "triage" }, HOSTILE, { thread: HOSTILE })).result();
    const list = await space.run("task", "list", "--status", "failed,expired", "--role", "triage", "--since", "1h");
    expect(list.out).toMatch(
      new RegExp(`^${id} +failed +shop +triage \\(helper\\) .*\\\\u\\{1b\\}\\[2Jdown\\\\n`, "m"),
    );
    expect(await space.run("task", "status", id)).toMatchObject({ code: 1, err: expect.stringContaining("down") });
    const { out } = await space.run("task", "show", id);
    expect(out).toMatch(/^triage \(helper\) +failed .*\n├─ @billing +answered .*\n└─ @billing +answered /m);
    expect(list.out + out).not.toMatch(/\u001b|^ *retry/m);

    isBroken = false;
    const [retry] = await space.json("task", "retry", id);
    expect(await space.run("task", "status", retry.id, "--wait")).toMatchObject({ code: 0, out: "repaired\n" });
    expect((await space.run("task", "retry", id)).out).toContain("Nothing was sent now");
    const [newest, more] = await space.json("task", "list", "--sender", "shop", "--limit", "1");
    expect(newest).toMatchObject({ kind: "request-entry", id: retry.id, retryOf: id });
    expect(await space.json("task", "list", "--sender", "shop", "--cursor", String(more.cursor))).toMatchObject([
      { id, retriedAs: retry.id },
    ]);
  });

  test("no other grant may do so, not even an admin's", async () => {
    const { id } = await shop.request({ role: "nobody" }, "hello");
    const admin = await actor("root", "--capability", "admin,approve,review,run,spawn");
    addBuiltinEndpoint("delivery", REQUEST_ADMIN_CLUSTER);
    for (const { name } of REQUEST_ADMIN_CLUSTER.commands)
      await expect(admin.call("delivery", name, { id })).rejects.toMatchObject({ code: "permission-denied" });
    expect(await space.run("task", "list", "--as", "root")).toMatchObject(ONLY_OPERATOR);
    expect((await space.run("task", "cancel", id, "--as", "root")).err).toContain("not-found");

    expect(await space.json("task", "cancel", id)).toMatchObject([{ state: "cancelled" }]);
  });

  test("a revoked sender's request is not retried, even for a later actor of its name", async () => {
    const request = await (await actor("brief")).request({ role: "nobody" }, "hello");
    await request.cancel();
    await space.json("actor", "revoke", "brief");
    await actor("brief");
    expect(await space.run("task", "retry", request.id)).toMatchObject({
      code: 1,
      err: expect.stringContaining("has been revoked"),
    });
  });
});

test.each(["static", ...longOnly(["open"])])("it works after cotal up --auth %s", async (auth) => {
  const space = await startLocalSpace("--auth", auth);
  onTestFinished(space.stop);
  const [{ id }] = await space.json("ask", "nobody", "hello", "--thread", "t", "--as", "alice");
  for (const profile of auth === "static" ? ["observer", "admin"] : []) {
    const file = join(space.root, profile);
    await space.json("mint", "--owner", "acme", "--actor", profile, "--profile", profile, "--out", file);
    expect(await space.run("task", "show", id, "--creds", file)).toMatchObject(ONLY_OPERATOR);
  }
  expect(await space.json("task", "list", "--status", "open")).toMatchObject([{ id, state: "waiting" }]);
  expect(await space.json("task", "cancel", id)).toMatchObject([{ state: "cancelled" }]);
  expect(await space.json("task", "retry", id)).toMatchObject([{ isNew: true, state: "waiting" }]);
});
