/** Finds the steps of a coding task that ended normally but with bad news, so that the timeline does not show them as successes. */
import { checkFact } from "../../contract/evidence-text.ts";
import { Change, ExecResult, LandResult } from "../../contract/workspace.ts";
import type { RunStep } from "../../../shared/workflows/client/index.ts";

export function setbackOf({ kind, result }: RunStep): string | undefined {
  switch (kind) {
    case "exec": {
      const exec = ExecResult.safeParse(result).data;
      if (exec?.stopped !== undefined) return `stopped: ${exec.stopped}`;
      return exec === undefined || exec.exitCode === 0 ? undefined : `exit code ${exec.exitCode}`;
    }
    case "diff": {
      const { refusal, tests } = Change.safeParse(result).data?.evidence ?? {};
      if (refusal !== undefined) return "refused by a hook";
      if (tests?.after?.status === "failed" && tests.byName?.result === "no-new-failures")
        return "tests failed, but no new ones";
      const { status: tested = "passed" } = tests?.after ?? tests?.before ?? {};
      const when = tests?.after === undefined ? " before the change" : "";
      return tested === "passed"
        ? undefined
        : `tests ${checkFact({ status: tested, output: "" }).text.toLowerCase()}${when}`;
    }
    case "land": {
      const land = LandResult.safeParse(result).data;
      return land?.landed === false && land.url === undefined ? "not landed" : undefined;
    }
    default:
      return undefined;
  }
}
