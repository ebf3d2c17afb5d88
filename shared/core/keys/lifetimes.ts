/**
 * The operator's limit on the lifetime of credentials that are renewed automatically. It is read from the environment,
 * because the launcher, the trust program and every daemon must agree on it.
 *
 * It applies when a credential is issued, never when one is verified, so changing it invalidates nothing.
 */
import { badRequest } from "../contract/errors.ts";

/** Unix time, as JWTs state it. */
export const nowSeconds = (): number => Math.floor(Date.now() / 1000);

export const LIFETIME_LIMIT = { variable: "COTAL_MAX_CREDENTIAL_SECONDS", min: 30, max: 3650 * 86_400 } as const;

/** Renewal is due after half a lifetime, so this leaves three attempts. */
const CHECKS_PER_LIFETIME = 6;

/** Returns `seconds`, or the limit if that is shorter. Throws `bad-request` if the limit is invalid. */
export function limitLifetime(seconds: number): number {
  const { variable, min, max } = LIFETIME_LIMIT;
  const text = process.env[variable];
  if (!text) return seconds;
  const limit = Number(text);
  if (/^\d+$/.test(text) && limit >= min && limit <= max) return Math.min(seconds, limit);
  throw badRequest(`${variable} is not a whole number from ${min} to ${max}`, "correct or unset it");
}

/** How often to check for due renewals: every `ms`, or more often if the limit requires it. */
export const renewalInterval = (ms: number): number =>
  Math.min(ms, Math.floor((limitLifetime(Infinity) * 1000) / CHECKS_PER_LIFETIME));

/** True if a credential file's renewal must have failed: less than a week, or a quarter of a shorter limit, remains. */
export const isRenewalOverdue = (secondsLeft: number): boolean => secondsLeft < limitLifetime(28 * 86_400) / 4;

/** Credential lifetimes in seconds, by use. */
export const CredentialLifetime = {
  OneShot: 300,
  Service: 600,
  Task: 6 * 3600,
  Static: 30 * 86_400,
  Host: 86_400,
} as const;
