/**
 * A caller's secret that works only at the A2A server.
 *
 * The actor's real secret is the HMAC of the restricted one, under a key that only the operator and the server can read.
 * So the caller cannot sign in at the token exchange, and the server cannot act for a caller without its token.
 */
import { createHmac, randomBytes } from "node:crypto";

const PREFIX = "a2a_";

/** An actor's own secret has 43 characters, so it is never taken for a restricted one. */
const RESTRICTED = /^a2a_[\w-]{43}$/;

export const newRestrictedSecret = (): string => PREFIX + randomBytes(32).toString("base64url");

export const isRestrictedSecret = (secret: string): boolean => RESTRICTED.test(secret);

export const actorSecretFor = (key: string, restricted: string): string =>
  createHmac("sha256", key).update(restricted).digest("base64url");
