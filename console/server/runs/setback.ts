/** Finds the steps that ended normally but with bad news, so that the timeline does not show them as successes. */
import { isObject } from "../../../shared/core/contract/json.ts";
import type { RunStep } from "../../../shared/workflows/client/index.ts";
import { OUTCOMES } from "../application.ts";

export function setbackOf(step: RunStep): string | undefined {
  const { kind, state, result } = step;
  if (state !== "ok") return undefined;
  const { status, value } = isObject(result) ? result : {};
  switch (kind) {
    case "turn":
      return status === "blocked" ? "blocked" : undefined;
    case "checkpoint":
      if (status === "expired") return "expired";
      return isObject(value) && value["approved"] === false && value["edited"] !== true ? "denied" : undefined;
    default:
      return OUTCOMES.setbackOf(step);
  }
}
