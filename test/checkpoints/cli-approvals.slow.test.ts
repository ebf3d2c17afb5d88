/** `cotal approvals`, `approve`, `deny` and `watch` in a space with sign-in, and what a restore keeps of their data. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { approvalId, connect } from "../../shared/sdk/index.ts";
import type { CheckpointRequest, Host } from "../../shared/sdk/endpoint/index.ts";
import { cli } from "../support/programs/cli.ts";
import { DEPLOY, deployed, hostDeploy, release } from "../support/endpoints/deploy-endpoint.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;
let host: Host;
let owner: string;

async function serve({ json, url, state }: LocalSpace): Promise<Host> {
  await json("endpoint", "assign", DEPLOY, "--owner", owner, "--space", "main");
  return hostDeploy({ servers: [url], credentials: signedIn({ actor: "deploy", state, space: "main" }) });
}

beforeAll(async () => {
  space = await startLocalSpace();
  [owner = ""] = String((await space.json("whoami"))[0]?.["principal"]).split(".");
  await space.json("actor", "grant", "deploy", "--capability", "serve");
  host = await serve(space);
});
afterAll(async () => {
  await host.drain();
  await space.stop();
});

async function ask(token: string, terms: Partial<CheckpointRequest> = {}): Promise<string> {
  const approval = { owner, prompt: "Deploy\u001b[2J now?" };
  return approvalId(await host.checkpoints.create({ token, deadline: Date.now() + 3_600_000, approval, ...terms }));
}

async function currentLifecycle({ url, state }: LocalSpace) {
  const session = await connect({ servers: [url], credentials: signedIn({ actor: "cli", state, space: "main" }) });
  const { principal, uid } = session.me;
  await session.close();
  return { principal, uid };
}

const watch = (...args: string[]) => cli(["watch", DEPLOY, ...args, "--as", "deploy", "--state", space.state]);

test("a value that says no approves nothing", async () => {
  const [yes, no] = [await ask("says-yes"), await ask("says-no")];
  expect((await space.run("approve", yes, "--value", '{"approved":true}')).out).toContain(`Approved ${yes}`);
  expect((await space.run("approve", no, "--value", '{"approved":false}')).err).toContain("only a yes or a no");
  await space.json("deny", no);
});

test("the user lists, approves and denies requests, and their other actors cannot", async () => {
  const [first, second] = [await ask("first", { schema: { type: "integer" } }), await ask("second")];
  expect(await space.json("approvals")).toMatchObject([{ id: first }, { id: second }]);
  expect((await space.run("approvals", first)).out).toContain("Deploy\\u{1b}[2J now?");
  expect((await space.run("approve", second, "--as", "agent")).err).toContain("approve capability");
  expect((await space.run("approve", first)).err).toContain("pass --value");
  expect((await space.run("approve", second, "--always")).err).toContain("only be given once");
  await space.json("approve", first, "--value", "3");
  await space.json("deny", second, "--note", "later");
  expect(await host.checkpoints.wait("first")).toMatchObject({
    state: "resumed",
    answer: { value: 3, by: `${owner}.cli` },
  });
  expect(await host.checkpoints.wait("second")).toMatchObject({ state: "denied", answer: { note: "later" } });
  expect((await space.run("approve", second)).code).toBe(1);
});

test("watch prints records and events, and exits with 4 if too few arrive", async () => {
  await host.records(release).create("web", { image: "1" });
  expect(await watch("release", "--once")).toMatchObject({ code: 0, out: 'web spec {"image":"1"}\n' });
  const watching = watch("--after", "0", "--count", "1", "--json");
  await host.emit(deployed, "web");
  expect((await watching).items()).toMatchObject([{ kind: "event", event: "deployed", data: "web" }]);
  expect((await watch("--count", "1", "--timeout", "0.2")).code).toBe(4);
});

test("watch refuses a kind, an event or an endpoint that does not exist", async () => {
  const run = (...args: string[]) => space.run("watch", ...args, "--as", "deploy");
  const refusal = (text: string) => ({ code: 1, err: expect.stringContaining(text) });
  expect(await run(DEPLOY, "relaese")).toMatchObject(refusal("has no record kind relaese"));
  expect(await run(DEPLOY, "relaese", "--once")).toMatchObject(refusal("release, svc"));
  expect(await run(DEPLOY, "--event", "deplyed")).toMatchObject(refusal("has no event deplyed"));
  expect(await run("com.example.deplyo", "svc", "--once")).toMatchObject(refusal("there is no endpoint"));
  expect(await run(DEPLOY, "--event", "failed", "--once")).toMatchObject({ code: 0, out: "" });
  expect(await run("delivery", "svc", "--once")).toMatchObject({ code: 0, out: expect.stringContaining("spec") });
});

test("a restore keeps records, answers, waiting approvals and their holders", async () => {
  const releases = host.records(release);
  await releases.setStatus(await releases.create("kept", { image: "1" }), "running");
  await space.json("deny", await ask("answered"));
  const open = await ask("open");
  const before = await currentLifecycle(space);
  const holder = { id: `${owner}.cli`, lifecycleUid: before.uid };
  await host.checkpoints.create({ token: "held", deadline: Date.now() + 3_600_000, holder });
  const backup = join(space.state, "backup");
  await space.json("backup", "main", backup);
  const restored = await startLocalSpace("--space", "other");
  let successor: Host | undefined;
  try {
    await restored.json("restore", backup);
    successor = await serve(restored);
    expect(await successor.records(release).get("kept")).toMatchObject({ status: "running", observedSpecRevision: 0 });
    for (const token of ["answered", "open"]) {
      expect(await successor.checkpoints.get(token)).toEqual(await host.checkpoints.get(token));
    }
    expect(await restored.json("approve", open, "--space", "main")).toMatchObject([{ state: "resumed" }]);
    await expect(successor.checkpoints.resume("held", { by: before })).rejects.toMatchObject({
      code: "permission-denied",
    });
    const by = await currentLifecycle(restored);
    expect(await successor.checkpoints.resume("held", { by })).toMatchObject({ state: "resumed" });
  } finally {
    await successor?.drain();
    await restored.stop();
  }
});
