/** The target modes `child` and `ledger`, which the provisioner decides from the ledger (§13.2). */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../shared/sdk/agents/index.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { handlesOf } from "../../shared/delegation/client/index.ts";
import { callBuiltin } from "../../shared/endpoints/client/caller.ts";
import type { BodyTarget } from "../../shared/endpoints/contract/wire/envelope.ts";
import { type Host, defineAction, defineCluster, hostEndpoint, z } from "../../shared/sdk/endpoint/index.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { PROVISIONER_CLUSTER } from "../../shared/spaces/contract/provisioner.ts";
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
  mode: "child" | "ledger",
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
  space = await startManagedSpace();
  await space.json("endpoint", "assign", ENDPOINT, "--owner", "me");
  await space.json("actor", "grant", "fleet", "--capability", "serve");
  const plain = { class: "ephemeral", effect: "write", output: z.string() } as const;
  const commands = [
    { ...plain, name: "as-child", modes: ["child"] },
    { ...plain, name: "as-ledger", modes: ["ledger"] },
    defineAction({ name: "job", output: z.string(), modes: ["child"] }),
  ] as const;
  const handle = async (_: unknown, { target }: { readonly target?: BodyTarget | undefined }): Promise<string> => {
    handled.push(target?.actor ?? "");
    return `did ${target?.actor}`;
  };
  host = await hostEndpoint(
    { servers: [space.url], credentials: signedIn({ actor: "fleet", state: space.state }) },
    {
      endpoint: ENDPOINT,
      clusters: [defineCluster({ urn: `${ENDPOINT}.v1`, revision: 1, commands })],
      handlers: { "as-child": handle, "as-ledger": handle, job: handle },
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
