/** The rule for outgoing parts that released programs may break, and that only strict mode enforces (§5). */
import { badRequest } from "../../../core/contract/errors.ts";
import { isStrict } from "../../../core/strict.ts";
import type { Part } from "../../contract/parts.ts";

export function checkPartsIfStrict(parts: readonly Part[]): void {
  const index = parts.findIndex((part) => part.kind === "artifact" && !Number.isInteger(part.size));
  if (index >= 0 && isStrict()) throw badRequest(`parts[${index}].size must be an integer`);
}
