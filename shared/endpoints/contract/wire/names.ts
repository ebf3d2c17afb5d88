/**
 * Endpoint and command names (§13.2).
 *
 * Invariants
 * 1. An endpoint name consists of DNS labels. In subjects, `.` becomes `_`; labels cannot contain `_`, so this is
 *    reversible.
 * 2. Single-label names are reserved for built-in endpoints. The right to serve a name comes only from a credential
 *    (§13.9).
 */
import { COMMAND_TOKEN, ENDPOINT_LABEL } from "../../../core/contract/grammar.ts";
import { badRequest } from "../../../core/contract/errors.ts";
import { keepStart } from "../../../core/contract/shorten.ts";

/** Endpoint names reserved for Cotal's daemons. */
export const EndpointName = {
  Auth: "auth",
  Delivery: "delivery",
  Provisioner: "provisioner",
  Manager: "manager",
  Workflow: "workflow",
  Serving: "serving",
  A2a: "a2a",
} as const;
export type EndpointName = (typeof EndpointName)[keyof typeof EndpointName];

/** The discovery command. It needs no schema digests and cannot be bound to an incarnation (§13.3). */
export const DESCRIBE = "describe";

/** Command names that the protocol reserves on every endpoint. */
export const RESERVED_COMMANDS = [DESCRIBE, "cancel", "lease", "commit", "resume"] as const;
const RESERVED: ReadonlySet<string> = new Set(RESERVED_COMMANDS);

const MAX_ENDPOINT_LENGTH = 64;

export function isEndpointName(name: string): boolean {
  return name.length <= MAX_ENDPOINT_LENGTH && name.split(".").every((label) => ENDPOINT_LABEL.test(label));
}

/** Whether the name has a single label, which reserves it for built-in endpoints. */
export function isCoreEndpoint(name: string): boolean {
  return isEndpointName(name) && !name.includes(".");
}

/** Whether the name is valid and not reserved, so that an endpoint may declare it. */
export function isDeclarableCommand(name: string): boolean {
  return COMMAND_TOKEN.test(name) && !RESERVED.has(name);
}

let lastEndpoint: { readonly name: string; readonly token: string } | undefined;

/** An endpoint name as a subject token: `.` becomes `_`. */
export function endpointToken(name: string): string {
  if (lastEndpoint !== undefined && lastEndpoint.name === name) return lastEndpoint.token;
  if (typeof name !== "string" || !isEndpointName(name)) {
    throw badRequest(
      `${JSON.stringify(keepStart(String(name), 80))} is not an endpoint name`,
      "use DNS labels of a-z, 0-9 and inner dashes, at most 64 characters: com.acme.deploy",
    );
  }
  lastEndpoint = { name, token: name.replaceAll(".", "_") };
  return lastEndpoint.token;
}

/** Reverses `endpointToken`. The result is not validated. */
export function endpointName(token: string): string {
  return token.replaceAll("_", ".");
}
