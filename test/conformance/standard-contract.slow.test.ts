/** A stock client registers and serves a contract in the specification's form, and the SDK and the CLI call it. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import {
  DEPLOY,
  NULL_DIGEST,
  OBJECT_DIGEST,
  register,
  serveStandard,
  signInStock,
  standardContract,
} from "./support/standard-service.ts";

let space: LocalSpace;

beforeAll(async () => {
  space = await startLocalSpace();
  await space.json("endpoint", "assign", DEPLOY, "--owner", "me");
  await space.json("actor", "grant", "deploy", "--capability", "serve");
});
afterAll(() => space.stop());

const signIn = (actor: string) => signInStock(space.url, space.state, actor);

async function callerWith(actor: string, capability: string) {
  await space.json("actor", "grant", actor, "--capability", capability);
  return space.sessions.own({ credentials: signedIn({ actor, state: space.state }) });
}

test("PA.01 PA.05 PA.06 the SDK and the CLI call it with the published digests, and check its schemas", async () => {
  await serveStandard(space.url, await signIn("deploy"));
  const { endpoints } = await callerWith("ann", DEPLOY);

  expect((await endpoints.call(DEPLOY, "status")).data).toMatchObject({
    op: { inputDigest: NULL_DIGEST, outputDigest: OBJECT_DIGEST },
  });
  expect((await endpoints.call(DEPLOY, "plan", ["web"])).data).toMatchObject({ args: ["web"] });
  await expect(endpoints.call(DEPLOY, "plan", [5])).rejects.toMatchObject({ code: "bad-request" });
  expect((await space.run("call", DEPLOY, "status", "--as", "ann")).out).toContain(NULL_DIGEST);
  expect((await space.run("describe", DEPLOY, "plan", "--as", "ann")).out).toContain('"array"');
});

test("PA.01 a capability with a dot is granted with a hyphen, and allows only its commands", async () => {
  await serveStandard(space.url, await signIn("deploy"));
  const [auditor, other] = [await callerWith("auditor", `${DEPLOY}:deploy-read`), await callerWith("bob", DEPLOY)];

  expect((await auditor.endpoints.call(DEPLOY, "audit", { of: "web" })).data).toMatchObject({ args: { of: "web" } });
  await expect(auditor.endpoints.call(DEPLOY, "status")).rejects.toMatchObject({ code: "permission-denied" });
  await expect(other.endpoints.call(DEPLOY, "audit", {})).rejects.toMatchObject({ code: "permission-denied" });
  expect((await space.run("describe", DEPLOY, "--as", "auditor")).out).toContain("needs deploy-read");
  const dotted = await space.run("actor", "grant", "eve", "--capability", `${DEPLOY}:deploy.read`);
  expect(dotted.err).toContain("with - for each dot");
});

test("PA.06 the provisioner checks a submission against its schema", async () => {
  await serveStandard(space.url, await signIn("deploy"));
  await space.json("actor", "grant", "submitter", "--capability", DEPLOY);
  const client = await signIn("submitter");
  const decisionOf = (id: string) => async () => {
    const last_by_subj = `cotal.main.epf.com_acme_deploy.dec.${client.caller}.${id}`;
    return (await client.jsm.streams.getMessage("EPF_main", { last_by_subj }))?.json();
  };

  await client.submit(DEPLOY, "build", {}, { id: "valid" });
  await client.submit(DEPLOY, "build", 5, { id: "invalid" });

  await expect.poll(decisionOf("valid"), { timeout: 30_000 }).toMatchObject({ decision: "accepted" });
  await expect.poll(decisionOf("invalid"), { timeout: 30_000 }).toMatchObject({ error: { code: "bad-request" } });
});

test("PA.12 a cluster whose URN has no version may only grow", async () => {
  const host = await signIn("deploy");
  expect(await register(host, standardContract(1))).toMatchObject({ ok: true });
  const withoutStatus = standardContract(2, (commands) => commands.slice(0, -1));
  expect((await register(host, withoutStatus)).error.message).toContain("status: was removed");
  const extended = standardContract(2, (commands) => [...commands, { ...commands.at(-1), name: "version" }]);
  expect(await register(host, extended)).toMatchObject({ ok: true });
});

test("PA.10 a built-in endpoint's descriptor says that it is public", async () => {
  expect(await (await signIn("deploy")).describe("delivery")).toMatchObject({ public: true, protocol: { v: 2 } });
});
