/**
 * Strict mode enforces the rules of the specification that cost availability, speed or convenience. It is read from the
 * environment, so that one variable applies to the daemons, the CLI and the SDK.
 */
import { badRequest } from "./contract/errors.ts";

export const STRICT_VARIABLE = "COTAL_STRICT";

export function isStrict(): boolean {
  const text = process.env[STRICT_VARIABLE] ?? "";
  if (text === "true" || text === "false" || text === "") return text === "true";
  throw badRequest(`${STRICT_VARIABLE} is neither true nor false`, "correct or unset it");
}
