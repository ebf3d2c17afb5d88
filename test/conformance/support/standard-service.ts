/**
 * An endpoint on unmodified nats.js whose contract has the specification's form: manifests without their root, a URN
 * without a version, and a capability with a dot. It must import nothing of Cotal's.
 */
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, jwtAuthenticator, nkeys } from "@nats-io/transport-node";
import canonicalize from "canonicalize";
import { onTestFinished } from "vitest";
import { bearerLogin, stockClient } from "./stock-client.ts";

export const DEPLOY = "com.acme.deploy";
/** The two digests that the specification publishes. */
export const NULL_DIGEST = "sha256:1db0472aaee8e6b9d8d3d430ee021a1b6efc559ab7c0b99186898c972c53dd2d";
export const OBJECT_DIGEST = "sha256:241df3a8f87af62ea53beb2267ab5309af830a357180952924a0fca26e748efb";

/** Signs in to a space from `cotal up`. The client closes with the test. */
export async function signInStock(server, state, actor) {
  const { url, capability } = JSON.parse(readFileSync(join(state, "run", "exchange-main.json"), "utf8"));
  const headers = { "content-type": "application/json", "x-cotal-capability": capability };
  const post = async (path, body) =>
    (await fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) })).json();
  const { idToken } = await post("/dev/token", {});
  const client = await stockClient(server, bearerLogin(await post("/exchange", { space: "main", actor, idToken })));
  onTestFinished(() => client.nc.close());
  return client;
}

/** `change` edits the list of commands. The void schema is not among the artifacts. */
export function standardContract(revision = 1, change = (commands) => commands) {
  const artifacts = [];
  const add = (document) => {
    artifacts.push(canonicalize(document));
    return `sha256:${hash("sha256", artifacts.at(-1))}`;
  };
  const addClosure = (document, members = []) => add({ v: 1, root: add(document), members });
  addClosure({ type: "object" });
  const name = add({ type: "string" });
  const names = addClosure({ type: "array", items: { $ref: name } }, [name]);
  const call = { class: "ephemeral", effect: "read", targeted: false, outputDigest: OBJECT_DIGEST };
  const pool = {
    class: "journal",
    effect: "write",
    admissionCeiling: { maxBytes: 10_000, maxDepth: 16, maxItems: 100 },
    pool: { capacity: 10, leaseMs: 60_000, expiryMs: 600_000, maxAttempts: 1 },
  };
  const commands = change([
    { ...call, name: "audit", inputDigest: OBJECT_DIGEST, capability: "deploy.read" },
    { ...call, ...pool, name: "build", inputDigest: OBJECT_DIGEST },
    { ...call, name: "plan", inputDigest: names },
    { ...call, name: "status", inputDigest: NULL_DIGEST },
  ]);
  const cluster = { urn: DEPLOY, revision };
  const digest = addClosure({ ...cluster, commands, attributes: [], events: [] });
  const described = commands.map((command) => ({
    ...command,
    cluster: DEPLOY,
    contractDigest: addClosure({ v: 1, urn: DEPLOY, command }),
  }));
  return { artifacts, clusters: [{ ...cluster, digest }], commands: described };
}

export function register(host, { artifacts, clusters }, key = nkeys.createUser()) {
  const clusterDigests = clusters.map(({ digest }) => digest);
  return host.call("provisioner", "register", {
    endpoint: DEPLOY,
    userKey: key.getPublicKey(),
    clusterDigests,
    artifacts,
  });
}

/** Each call returns its own `op` and arguments. Returns the instance's connection. */
export async function serveStandard(server, host) {
  const [key, contract] = [nkeys.createUser(), standardContract()];
  const registered = await register(host, contract, key);
  if (!registered.ok) throw new Error(registered.error.message);
  const { instanceId, epoch, registrationRevision, credential } = registered.data;
  const nc = await connect({
    servers: server,
    authenticator: jwtAuthenticator(credential.jwt, key.getSeed()),
    name: instanceId,
    inboxPrefix: `_INBOX_${instanceId}_${credential.inboxNonce}`,
  });
  onTestFinished(() => nc.close());
  const { clusters, commands } = contract;
  const descriptor = { endpoint: DEPLOY, protocol: { v: 2 }, public: true, registrationRevision, clusters, commands };
  const token = DEPLOY.replaceAll(".", "_");
  const instance = `${token}.${instanceId}.${epoch}`;
  const answer = (_error, message) => {
    const { id, op, args } = message.json();
    const data = op.command === "describe" ? descriptor : { op, args };
    const caller = message.subject.split(".").slice(-4).join(".");
    nc.publish(`cotal.main.ep.reply.${instance}.${caller}`, JSON.stringify({ v: 1, id, ok: true, data }));
  };
  for (const command of ["describe", "audit", "plan", "status"])
    nc.subscribe(`cotal.main.ep.one.${token}.${command}.>`, { queue: token, callback: answer });
  const request = (subject, body) => nc.request(subject, JSON.stringify(body), { timeout: 20_000 });
  await request(`cotal.main.epr.${instance}.svc.status`, {
    state: "ready",
    observedSpecRevision: registrationRevision,
  });
  const reply = `cotal.main.epx.${instance}.reply.${"n".repeat(22)}`;
  await nc.request(`cotal.main.epx.${instance}.request`, '{"op":"open"}', { noMux: true, reply, timeout: 20_000 });
  return nc;
}
