/**
 * The health check that says whether a daemon has registered its endpoint in a space, and so answers `describe`.
 *
 * It always passes, and only its detail changes. A daemon must be able to become ready while the provisioner is down,
 * and an auth process that is not the primary never registers.
 */
import type { CheckReport, Health } from "./process/health.ts";

const UNREGISTERED = "not registered";

const checkName = (space: string): string => `registration:${space}`;

export function addRegistrationCheck(health: Health, space: string): { registered: () => void; remove: () => void } {
  const check = health.check(checkName(space));
  check.ok(UNREGISTERED);
  return { registered: () => check.ok("registered"), remove: check.remove };
}

/** False for a daemon that does not serve the space, or whose version lacks the check. */
export const isUnregistered = (checks: readonly CheckReport[], space: string): boolean =>
  checks.some(({ name, detail }) => name === checkName(space) && detail === UNREGISTERED);
