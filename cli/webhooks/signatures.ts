/** Signs and verifies webhooks, as Standard Webhooks and GitHub define it. Signatures cover the body's exact bytes. */
import { createHmac, randomBytes } from "node:crypto";
import { badRequest } from "../../shared/core/contract/errors.ts";
import { isSameSecret } from "../../shared/core/keys/same-secret.ts";

export type Scheme = "github" | "standard";
export type Headers = Readonly<Record<string, string | string[] | undefined>>;

const PREFIX = "whsec_";
const MIN_SECRET_LENGTH = 16;
/** How far the time of a Standard Webhooks attempt may be from ours. */
const TOLERANCE_SECONDS = 300;

/** GitHub uses the same text as an opaque secret. */
export const generateSecret = (): string => PREFIX + randomBytes(32).toString("base64");

export function checkSecret(secret: string, scheme: Scheme): string {
  if (scheme === "github") {
    if (secret.length >= MIN_SECRET_LENGTH && !/[\r\n]/.test(secret)) return secret;
    throw badRequest(`the secret must be one line of at least ${MIN_SECRET_LENGTH} characters`, "use a longer one");
  }
  if (/^(?:whsec_)?[A-Za-z0-9+/]+={0,2}$/.test(secret) && keyOf(secret).length >= MIN_SECRET_LENGTH) return secret;
  throw badRequest(
    `the secret must be ${PREFIX} followed by at least ${MIN_SECRET_LENGTH} bytes in base64`,
    "use the secret of the other side as it is, or omit --secret-file to generate one",
  );
}

const keyOf = (secret: string): Buffer => Buffer.from(secret.replace(PREFIX, ""), "base64");

function standardSignature(secret: string, id: string, timestamp: string, body: Uint8Array | string): string {
  return `v1,${createHmac("sha256", keyOf(secret)).update(`${id}.${timestamp}.`).update(body).digest("base64")}`;
}

export function standardHeaders(secret: string, id: string, body: string, now: number): Record<string, string> {
  const timestamp = String(Math.floor(now / 1000));
  const signature = standardSignature(secret, id, timestamp, body);
  return { "webhook-id": id, "webhook-timestamp": timestamp, "webhook-signature": signature };
}

export const headerOf = (headers: Headers, name: string): string => String(headers[name] ?? "");

export function isSigned(scheme: Scheme, secret: string, headers: Headers, body: Uint8Array, now: number): boolean {
  if (scheme === "github") {
    const expected = `sha256=${createHmac("sha256", secret).update(body).digest("hex")}`;
    return isSameSecret(headerOf(headers, "x-hub-signature-256"), expected);
  }
  const timestamp = headerOf(headers, "webhook-timestamp");
  if (!/^\d{1,12}$/.test(timestamp) || Math.abs(now / 1000 - Number(timestamp)) > TOLERANCE_SECONDS) return false;
  const expected = standardSignature(secret, headerOf(headers, "webhook-id"), timestamp, body);
  // A sender that is changing its secret sends several signatures.
  return headerOf(headers, "webhook-signature")
    .split(" ")
    .some((given) => isSameSecret(given, expected));
}
