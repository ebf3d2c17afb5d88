/** An allowed caller passes its access to a user-owned service on to its workflow runs and agents. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { type Host, defineCluster, hostEndpoint, servicesOf, z } from "../../shared/sdk/endpoint/index.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { sourceFile } from "../support/programs/programs.ts";
import { failure } from "../support/refusal.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";

const ENDPOINT = "com.example.notes";
const WAIT = { timeout: 60_000 };

/** Answers a direct message with the result of the command that it names. `spawn` starts another such agent. */
const CALLER = `
  import { connect, managedAgent } from ${JSON.stringify(sourceFile("shared/sdk/index"))};
  import { agentsOf } from ${JSON.stringify(sourceFile("shared/sdk/agents/agents"))};
  const session = await connect(managedAgent());
  session.onItem(async ({ text, from }) => {
    const [id, command] = text.split(" ");
    const work = command === "spawn"
      ? agentsOf(session).spawn({ persona: "reader", name: "grandchild" }).then(() => "spawned")
      : session.endpoints.call("${ENDPOINT}", command, undefined).then(({ data }) => data);
    await session.dm(from.id, id + " " + (await work.catch((error) => (["permission-denied", "not-found"].includes(error.code) ? "refused" : error.message))));
  });`;

let space: ManagedSpace;
let host: Host;
let user: Session;
let questions = 0;
let writes = 0;

const allow = (...commands: string[]) => servicesOf(space.session).allow(ENDPOINT, user.me.id, commands);

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  const { json, url, state, session, workspace } = space;
  await json("endpoint", "assign", ENDPOINT, "--owner", "me");
  const names = ["read", "write"];
  const commands = names.map((name) => ({ name, class: "ephemeral", effect: "read", output: z.string() }) as const);
  host = await hostEndpoint(
    { servers: [url], credentials: signedIn({ actor: "notes", state }) },
    {
      endpoint: ENDPOINT,
      clusters: [defineCluster({ urn: `${ENDPOINT}.v1`, revision: 1, commands })],
      handlers: { read: async () => "was read", write: async () => `write ${(writes += 1)}` },
      service: { onProposal: ({ approval = "" }) => void approvalsOf(session).approve(approval) },
    },
  );
  for (const actor of ["user", "other"]) await json("actor", "grant", actor, "--capability", "spawn,run");
  user = await space.openSession(signedIn({ actor: "user", state }));

  writeFileSync(join(workspace, "caller.mjs"), CALLER);
  const program = ["agent: program", `command: ${JSON.stringify([process.execPath, join(workspace, "caller.mjs")])}`];
  space.writePersona("reader", ...program, `capabilities: ${ENDPOINT}, spawn`);
  space.writePersona("plain", ...program);
  space.writePersona("scatterer", ...program, `capabilities: ${ENDPOINT}@all`);
});
afterAll(async () => {
  await host.drain();
  await space.stop();
});

async function ask(agent: string, command: string): Promise<string | undefined> {
  const id = `q${(questions += 1)}`;
  await space.session.dm(`${user.me.principal.owner}.${agent}`, `${id} ${command}`);
  await space.untilReceived(`${id} `);
  return space.items.find(({ text }) => text.startsWith(`${id} `))?.text.slice(id.length + 1);
}

function runWorkflow(actor: string, ...lines: string[]) {
  const file = join(space.root, `workflow-${(questions += 1)}.js`);
  writeFileSync(file, lines.join("\n"));
  return space.run("run", "start", file, "--as", actor);
}
const callStep = (command: string) =>
  `cotal.output(await cotal.call("${ENDPOINT}", "${command}", null, { name: "call" }));`;

test("W131S.11 a run calls what its starter may call, and nothing else", async () => {
  await allow("read");
  const allowed = await runWorkflow("user", callStep("read"));
  expect(allowed).toMatchObject({ code: 0, out: expect.stringContaining("was read") as string });
  for (const refused of [await runWorkflow("user", callStep("write")), await runWorkflow("other", callStep("read"))]) {
    expect(refused.code).not.toBe(0);
    expect(refused.out + refused.err).toMatch(/has no command "\w+" available to you/);
  }
});

test("W131S.11 a run that is under way loses the access with its starter", async () => {
  const loop = `for (let i = 0; i < 600; i += 1) {
    await cotal.call("${ENDPOINT}", "read", null, { name: "read" + i });
    if (i === 0) await cotal.call("${ENDPOINT}", "write", null, { name: "started" });
    await sleep("100ms");
  }`;
  await allow("read", "write");
  const before = writes;
  const running = runWorkflow("user", loop);
  await expect.poll(() => writes, WAIT).toBe(before + 1);
  await allow();
  const { out, err } = await running;
  expect(out + err).toContain(`you may not call ${ENDPOINT} read`);
});

test("W131S.11 agents inherit no more than their spawner has, and lose it with the spawner", async () => {
  await allow("read");
  const other = await space.openSession(signedIn({ actor: "other", state: space.state }));
  for (const [spawner, persona] of [
    [other, "reader"],
    [user, "scatterer"],
  ] as const) {
    const { message } = await failure(agentsOf(spawner).spawn({ persona }));
    expect(message).toContain(`it has the capability ${ENDPOINT}`);
  }
  for (const persona of ["reader", "plain"]) await agentsOf(user).spawn({ persona, name: persona });
  expect(await ask("reader", "spawn")).toBe("spawned");
  for (const agent of ["reader", "grandchild"]) {
    expect([await ask(agent, "read"), await ask(agent, "write")]).toEqual(["was read", "refused"]);
  }
  expect(await ask("plain", "read")).toBe("refused");
  expect((await space.run("actor", "list")).out).toContain(`${ENDPOINT} (inherited)`);

  await allow();
  for (const agent of ["reader", "grandchild"]) await expect.poll(() => ask(agent, "read"), WAIT).toBe("refused");
  await allow("read");
  await expect.poll(() => ask("grandchild", "read"), WAIT).toBe("was read");

  await space.json("actor", "narrow", "reader", "--capability", "spawn");
  await expect.poll(() => ask("grandchild", "read"), WAIT).toBe("refused");
});

test("W131S.11 cotal team up accepts a persona that lists an allowed service", async () => {
  await allow("read");
  const file = join(space.root, "team.yaml");
  writeFileSync(file, "apiVersion: cotal/v1\nkind: Mesh\nagents:\n  member:\n    persona: personas/reader.md\n");
  const up = (actor: string) => space.run("team", "up", file, "--as", actor);
  expect((await up("other")).err).toContain("which you may not");
  await servicesOf(space.session).setPassOn(ENDPOINT, false, user.me.id);
  expect((await up("user")).err).toContain("which you may not pass on");
  await servicesOf(space.session).setPassOn(ENDPOINT, true, user.me.id);
  const { code, err } = await up("user");
  expect({ code, err }).toMatchObject({ code: 0 });
  expect(await ask("member", "read")).toBe("was read");
});

test("only the service's owner chooses whether access is passed on, and a repeated allow keeps the choice", async () => {
  const services = servicesOf(space.session);
  await allow("read");
  await agentsOf(user).spawn({ persona: "reader", name: "early" });
  expect(await ask("early", "read")).toBe("was read");

  const allowed = await space.run("service", "allow", ENDPOINT, "user", "--no-pass-on");
  expect(allowed.err).toContain("add --pass-on");
  expect(await allow("read", "write")).toMatchObject({ passOn: false });
  // Without an actor, the command leaves a choice as it is.
  expect(await services.setPassOn(ENDPOINT, true)).toEqual([]);
  const stranger = await space.openStranger("mallory", "approve");
  const choose = (by: Session, id = user.me.id) => failure(servicesOf(by).setPassOn(ENDPOINT, true, id));
  expect(await choose(user)).toMatchObject({ code: "permission-denied" });
  expect(await choose(stranger)).toMatchObject({ code: "not-found" });
  expect(await choose(space.session, stranger.me.id)).toMatchObject({ code: "not-found" });

  const before = writes;
  await expect.poll(() => ask("early", "read"), WAIT).toBe("refused");
  const refused = await runWorkflow("user", callStep("write"));
  expect([refused.code, writes]).toEqual([1, before]);
  expect(refused.out + refused.err).toContain("--pass-on");
  const { next } = await failure(agentsOf(user).spawn({ persona: "reader", name: "late" }));
  expect(next).toContain(`cotal service pass-on ${ENDPOINT} on ${user.me.id}`);
  expect((await space.run("call", ENDPOINT, "read", "--as", "user")).out).toContain("was read");

  await space.json("service", "pass-on", ENDPOINT, "on", "user");
  expect(await services.callers(ENDPOINT)).toEqual([{ id: user.me.id, commands: ["read", "write"], passOn: true }]);
  await expect.poll(() => ask("early", "read"), WAIT).toBe("was read");
  expect([(await runWorkflow("user", callStep("write"))).code, writes]).toEqual([0, before + 1]);
});
