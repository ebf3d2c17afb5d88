/** What requests do with the delivery service of an earlier release. */
import { CotalError, ErrorCode, notExecuted } from "../core/contract/errors.ts";
import { isObject } from "../core/contract/json.ts";
import type { Part } from "../messaging/contract/parts.ts";
import { OWN_PART_REFUSAL } from "./contract/requests.ts";
import { isControlPart } from "./contract/status.ts";

/** Version 0.7.0 refuses the part that has a JSON Schema. It gives no sign but its text, which cannot change. */
export function explainOldServiceRefusal(thrown: unknown, ownParts: readonly unknown[]): unknown {
  const isOldService = thrown instanceof CotalError && thrown.message === OWN_PART_REFUSAL;
  if (!isOldService || ownParts.some((part) => isObject(part) && isControlPart(part as Part))) return thrown;
  const message = "the delivery service is too old to check an answer against jsonSchema";
  return notExecuted(ErrorCode.FailedPrecondition, message, "upgrade it, or use schema");
}
