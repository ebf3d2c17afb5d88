/** The target modes `child` and `ledger`, which the provisioner decides from the ledger, and `any` (§13.2). */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { handlesOf } from "../../shared/delegation/client/index.ts";
import { callBuiltin } from "../../shared/endpoints/client/caller.ts";
import type { BodyTarget } from "../../shared/endpoints/contract/wire/envelope.ts";
import { type Host, defineAction, defineCluster, hostEndpoint, z } from "../../shared/sdk/endpoint/index.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { PROVISIONER_CLUSTER } from "../../shared/spaces/contract/provisioner.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { failure } from "../support/refusal.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";

const ENDPOINT = "com.example.fleet";
const DENIED = "permission-denied";

let space: ManagedSpace;
let host: Host;
let parent: Session;
let sibling: Session;
let stranger: Session;
let child: BodyTarget;
const handled: string[] = [];

const targetOf = ({ me }: Session): BodyTarget => ({ ...me.principal, lifecycleUid: me.uid });
const codeOf = (error: unknown): string => toCotalError(error).code;
const call = (
  caller: { readonly endpoints: Pick<Session["endpoints"], "call"> },
  mode: "child" | "ledger" | "any",
  target: BodyTarget,
): Promise<unknown> =>
  caller.endpoints
    .call(ENDPOINT, `as-${mode}`, undefined, { target: { mode, ...target } })
    .then(({ data }) => data, codeOf);

async function openActor(actor: string, capabilities: string): Promise<Session> {
  await space.json("actor", "grant", actor, "--capability", capabilities);
  return space.openSession(signedIn({ actor, state: space.state }));
}

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  await space.json("endpoint", "assign", ENDPOINT, "--owner", "me");
  await space.json("actor", "grant", "fleet", "--capability", "serve");
  const plain = { class: "ephemeral", effect: "write", output: z.string() } as const;
  const commands = [
    { ...plain, name: "as-child", modes: ["child"] },
    { ...plain, name: "as-ledger", modes: ["ledger"] },
    { ...plain, name: "as-any", modes: ["owner", "any"] },
    { ...plain, name: "view", output: z.unknown() },
    defineAction({ name: "any-job", output: z.string(), modes: ["any"] }),
    defineAction({ name: "job", output: z.string(), modes: ["child"] }),
  ] as const;
  const handle = async (_: unknown, { target }: { readonly target?: BodyTarget | undefined }): Promise<string> => {
    handled.push(target?.actor ?? "");
    return `did ${target?.actor}`;
  };
  const view = (_: unknown, { caller: { principal, uid } }) =>
    callBuiltin(host.session.call, PROVISIONER_CLUSTER, "caller-view", {
      endpoint: ENDPOINT,
      caller: { ...principal, uid },
    });
  host = await hostEndpoint(
    { servers: [space.url], credentials: signedIn({ actor: "fleet", state: space.state }) },
    {
      endpoint: ENDPOINT,
      clusters: [defineCluster({ urn: `${ENDPOINT}.v1`, revision: 1, commands })],
      handlers: { "as-child": handle, "as-ledger": handle, "as-any": handle, "any-job": handle, job: handle, view },
    },
  );
  parent = await openActor("parent", `spawn,${ENDPOINT}`);
  sibling = await openActor("sibling", ENDPOINT);
  stranger = await space.openStranger("mallory", ENDPOINT);
  const { uid } = await agentsOf(parent).spawn({ persona: "helper", name: "kid" });
  child = { owner: parent.me.principal.owner, actor: "kid", lifecycleUid: uid ?? "" };
});
afterAll(async () => {
  await host.drain();
  await space.stop();
});

test("W132.08 the mode child reaches only an agent that the caller spawned", async () => {
  handled.length = 0;
  const aim = ["--target", dotForm(child), "--uid", child.lifecycleUid, "--mode", "child"];
  expect((await space.run("call", ENDPOINT, "as-child", ...aim, "--as", "parent")).out).toContain("did kid");
  expect((await space.run("call", ENDPOINT, "as-child", ...aim, "--as", "sibling")).err).toContain(
    "you did not start it",
  );
  for (const other of [parent, sibling, stranger]) expect(await call(parent, "child", targetOf(other))).toBe(DENIED);
  expect(await call(stranger, "child", child)).toBe(DENIED);
  expect(await call(parent, "child", { ...child, lifecycleUid: "z".repeat(26) })).toBe("expired");
  expect(handled).toEqual(["kid"]);
});

test("W132.08 an action in the mode child is accepted only from the spawner", async () => {
  const submit = (caller: Session) =>
    caller
      .submit(ENDPOINT, "job", undefined, { target: { mode: "child", ...child } })
      .then((goal) => goal.result(), codeOf);
  expect([await submit(parent), await submit(sibling)]).toEqual(["did kid", DENIED]);
});

test("W136H.01 a handle lends the modes child and ledger, and each is still checked for its holder", async () => {
  const holder = await openActor("holder", "");
  const { owner: targetOwner } = child;
  const commands = (["child", "ledger"] as const).map((authz) => ({ name: `as-${authz}`, targetOwner, authz }));
  const handle = await handlesOf(parent).issue({ to: holder.me.id, grants: [{ endpoint: ENDPOINT, commands }] });
  const lent = await handlesOf(holder).redeem(handle);
  onTestFinished(lent.close);
  const caller = { endpoints: lent };
  expect([await call(caller, "ledger", child), await call(caller, "child", child)]).toEqual(["did kid", DENIED]);
});

test("W132.08 the mode ledger reaches the caller's owner's actors, while the ledger allows the command", async () => {
  const caller = await openActor("leaver", ENDPOINT);
  expect(await call(caller, "ledger", child)).toBe("did kid");
  expect(await call(caller, "ledger", targetOf(stranger))).toBe(DENIED);
  expect(await call(stranger, "ledger", child)).toBe(DENIED);

  // Narrowing also disconnects the caller, so this asks as the host does for a call that is already on its way.
  const asked = { mode: "ledger", command: "as-ledger", caller: { ...caller.me.principal, uid: caller.me.uid } };
  const check = (by: Session) =>
    callBuiltin(by.call, PROVISIONER_CLUSTER, "target-check", { endpoint: ENDPOINT, target: child, call: asked });
  expect(await check(host.session)).toEqual({ state: "current", allowed: true });
  expect(await check(sibling).catch(codeOf)).toBe(DENIED);
  await space.json("actor", "narrow", "leaver", "--capability", "");
  expect(await check(host.session)).toEqual({ state: "current", allowed: false });
});

test("W132.08 the mode any reaches another owner's actor only with any-target and the endpoint's capability", async () => {
  const target = targetOf(stranger);
  const janitor = await openActor("janitor", `any-target,${ENDPOINT}`);
  const admin = await openActor("boss", `admin,spawn,run,approve,review,${ENDPOINT}`);
  const outsider = await openActor("outsider", "any-target");
  const options = { target: { mode: "any", ...target } } as const;
  const submit = (by: Session) =>
    by.submit(ENDPOINT, "any-job", undefined, options).then((goal) => goal.result(), codeOf);
  handled.length = 0;
  // The endpoint does not describe the mode to an admin, so its SDK refuses. The rights test checks its credential.
  expect([await call(admin, "any", target), await submit(admin)]).toEqual(["bad-request", "not-found"]);
  expect(await call(outsider, "any", target)).toBe("not-found");
  expect(await call(janitor, "ledger", target)).toBe(DENIED);
  expect(await call(janitor, "any", { ...target, lifecycleUid: "z".repeat(26) })).toBe("expired");
  expect(handled).toEqual([]);

  expect([await call(janitor, "any", target), await submit(janitor)]).toEqual(["did cli", "did cli"]);
  const aim = ["--target", dotForm(target), "--uid", target.lifecycleUid, "--mode", "any", "--as", "janitor"];
  expect((await space.run("call", ENDPOINT, "as-any", ...aim)).out).toContain("did cli");
  await space.json("actor", "narrow", "janitor", "--capability", ENDPOINT);
  expect(await space.run("call", ENDPOINT, "as-any", ...aim)).toMatchObject({ code: 1 });
});

test("W132.08 the mode any is not passed on to a run, an agent or a handle", async () => {
  const sweeper = await openActor("sweeper", `any-target,run,spawn,${ENDPOINT}`);
  const runs = runsOf(sweeper);
  // A workflow's steps cannot name a target. test/upgrade/rights.slow.test.ts checks the run's credential as well.
  const { runId } = await runs.start({
    source: `cotal.output(await cotal.call("${ENDPOINT}", "view", null, { name: "v" }));`,
  });
  expect((await runs.result(runId)).output).toEqual({ capabilities: [ENDPOINT] });
  expect((await sweeper.endpoints.call(ENDPOINT, "view", undefined)).data).toEqual({
    capabilities: [ENDPOINT],
    anyTarget: true,
  });

  space.writePersona("greedy", "agent: scripted", `capabilities: any-target, ${ENDPOINT}`);
  const { message } = await failure(agentsOf(sweeper).spawn({ persona: "greedy" }));
  expect(message).toContain("cannot have the capability any-target");

  const lend = (command: object) =>
    handlesOf(sweeper)
      .issue({ to: sibling.me.id, grants: [{ endpoint: ENDPOINT, commands: [{ name: "as-any", ...command }] }] })
      .then(() => "lent", codeOf);
  const targetOwner = stranger.me.principal.owner;
  expect(await lend({ targetOwner: child.owner })).toBe("lent");
  expect(await lend({ targetOwner })).toBe(DENIED);
  expect(await lend({ targetOwner, authz: "any" })).toMatch(/bad-request|contract-invalid/);
});
