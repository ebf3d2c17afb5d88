/** An unattended service on plain HTTP and unmodified nats.js. It imports nothing of Cotal's, like `stock-client.ts`. */
import { createHash, randomUUID } from "node:crypto";
import { connect, jwtAuthenticator, tokenAuthenticator } from "@nats-io/transport-node";

export const AUTHORITY = "/service-endpoint-authority";
export const HOST = "/service-endpoint-host";

export const newId = () => randomUUID().replaceAll("-", "");

export async function postJson(url, body, headers = {}) {
  const init = { method: "POST", headers: { "content-type": "application/json", ...headers } };
  const response = await fetch(url, { ...init, body: JSON.stringify(body) });
  return { status: response.status, headers: response.headers, body: await response.json() };
}

/** RFC 8785, for values that have only ASCII keys and integers. */
const canonical = (value) =>
  JSON.stringify(value, (_key, item) =>
    item?.constructor === Object
      ? Object.fromEntries(Object.entries(item).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : item,
  );
export const digestOf = (value) => `sha256:${createHash("sha256").update(canonical(value)).digest("hex")}`;

/** A contract whose commands take and return a string. Each entry has a command's `name`, and any further fields. */
export function contractOf(commands = [{ name: "read" }], revision = 1) {
  const documents = [];
  const closure = (document) => {
    const manifest = { v: 1, root: digestOf(document), members: [digestOf(document)] };
    documents.push(document, manifest);
    return digestOf(manifest);
  };
  const text = closure({ type: "string" });
  const plain = { class: "ephemeral", effect: "read", targeted: false, inputDigest: text, outputDigest: text };
  const declared = commands.map((command) => ({ ...plain, ...command }));
  const cluster = closure({ urn: "com.example.notes.v1", revision, commands: declared, attributes: [], events: [] });
  return { clusterDigests: [cluster], artifacts: documents.map(canonical) };
}

/** Logs in with an answer of `activate` or `renew`, and never reconnects. */
export function connectService(server, { sentinel, accessToken, witness }, name = `${witness.instanceId}_${newId()}`) {
  const authenticator = [jwtAuthenticator(sentinel), tokenAuthenticator(accessToken)];
  return connect({ servers: server, authenticator, name, inboxPrefix: `_INBOX_${name}`, reconnect: false });
}
