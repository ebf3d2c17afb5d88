/** One end-to-end path of each feature whose other tests are slow. They share a space, and the restore comes last. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { defineCluster, hostEndpoint, z } from "../../shared/sdk/endpoint/index.ts";
import { cli, startCli, textsOf } from "../support/programs/cli.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { localSpaceAt } from "../support/spaces/local-space.ts";

let space: ManagedSpace;
beforeAll(async () => void (space = await startManagedSpace()));
afterAll(() => space.stop());

async function hostEcho(endpoint, actor, options = {}) {
  const say = { name: "say", class: "ephemeral", effect: "read", input: z.string(), output: z.string() } as const;
  const host = await hostEndpoint(
    { servers: [space.url], credentials: signedIn({ actor, state: space.state }) },
    {
      endpoint,
      clusters: [defineCluster({ urn: `${endpoint}.v1`, revision: 1, commands: [say] })],
      handlers: { say: async (text: string) => `echo ${text}` },
      ...options,
    },
  );
  onTestFinished(() => host.drain());
}

const assign = (endpoint) => space.json("endpoint", "assign", endpoint, "--owner", space.session.me.principal.owner);

test("a managed agent starts, answers a direct message and stops", async () => {
  await space.json("spawn", "helper");
  await space.json("dm", "helper", "Is anyone there?", "--as", "cli");
  await space.untilReceived("Is anyone there?");
  await space.json("despawn", "helper");
  expect(await space.json("ps")).toEqual([]);
});

test("a post and a direct message have their mentions, with and without a file", async () => {
  const file = join(space.root, "notes.txt");
  writeFileSync(file, "notes");
  await space.json("whoami", "--as", "carol");
  for (const attachment of [[], ["--file", file]]) {
    await space.json("send", "notes", "Over to @Carol", ...attachment);
    await space.json("dm", "carol", "Over to @Carol", ...attachment);
  }
  const both = [{ mentions: ["carol"] }, { mentions: ["carol"] }];
  expect(await space.json("history", "notes")).toMatchObject(both);
  const received = await space.json("tail", "--dm", "--count", "2", "--as", "carol");
  expect(received.filter((item) => "parts" in item)).toMatchObject(both);
});

test("a handle lends a command", async () => {
  await assign("com.example.echo");
  await space.json("actor", "grant", "echo", "--capability", "serve");
  await space.json("actor", "grant", "alice", "--capability", "com.example.echo");
  await space.json("whoami", "--as", "bob");
  await hostEcho("com.example.echo", "echo");
  const call = ["call", "com.example.echo", "say", "--args", '"hello"', "--as", "bob"];
  expect((await space.run(...call)).code).not.toBe(0);

  const file = join(space.root, "bob.handle");
  const issue = ["handle", "issue", "com.example.echo", "--command", "say", "--to", "bob", "--as", "alice"];
  writeFileSync(file, (await space.run(...issue)).out);
  await expect.poll(async () => (await space.run("handle", ...call, "--handle", file)).out).toContain("echo hello");
});

test("a user's service runs once it is approved", async () => {
  await assign("com.example.notes");
  const proposed = Promise.withResolvers<{ approval?: string }>();
  const hosting = hostEcho("com.example.notes", "notes", { service: { onProposal: proposed.resolve } });
  await space.json("approve", String((await proposed.promise).approval));
  await hosting;
  await space.json("whoami", "--as", "reader");
  await space.json("service", "allow", "com.example.notes", "reader");
  const call = ["call", "com.example.notes", "say", "--args", '"hello"', "--as", "reader"];
  await expect.poll(async () => (await space.run(...call)).out).toContain("echo hello");
});

test("the console answers a browser only after it has used its link", async () => {
  // The test build has no console server, and `node` makes the command run from source.
  const command = startCli(["console", "--json", "--state", space.state], { node: process.execPath });
  onTestFinished(async () => {
    command.process.kill();
    await command.ended;
  });
  await command.waitForOutput("#link=", 80_000);
  const { origin, hash } = new URL(String(command.items()[0]?.["link"]));
  const post = (name, body, headers = {}) =>
    fetch(`${origin}/api/${name}`, {
      method: "POST",
      headers: { origin, "content-type": "application/json", ...headers },
      body: JSON.stringify(body),
    });
  expect((await post("me", {})).status).toBe(401);

  const redeemed = await post("redeem", { token: hash.replace("#link=", "") });
  const keys = {
    cookie: redeemed.headers.getSetCookie()[0]?.split(";")[0],
    "x-console-key": (await redeemed.json()).key,
  };
  expect(await (await post("me", {}, keys)).text()).toContain(space.session.me.principal.owner);
});

test("a backup restores a channel's history in a new state directory", async () => {
  await space.json("send", "general", "Keep this");
  const backup = join(space.root, "backup");
  await space.json("backup", "main", backup);
  const restored = localSpaceAt(join(space.root, "restored"), await freePort());
  onTestFinished(restored.stop);
  for (const args of [
    ["restore", backup, "--port", String(restored.port)],
    ["up", "--detach"],
  ]) {
    expect(await cli([...args, "--state", restored.state])).toMatchObject({ code: 0 });
  }
  await expect.poll(async () => textsOf(await restored.json("history", "general"))).toEqual(["Keep this"]);
});
