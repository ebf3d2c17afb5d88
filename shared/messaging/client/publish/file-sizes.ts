/** A file's size must be an integer (§5). Only senders check that, so that stored messages with a fraction stay readable. */
import { badRequest } from "../../../core/contract/errors.ts";
import type { Part } from "../../contract/parts.ts";

export function checkFileSizes(parts: readonly Part[]): void {
  const index = parts.findIndex((part) => part.kind === "artifact" && !Number.isInteger(part.size));
  if (index >= 0) throw badRequest(`parts[${index}].size must be an integer`);
}
