/** Changes and steps as a run records them. */
import type { CheckStatus, Evidence } from "../../../coding/contract/evidence.ts";
import type { Change } from "../../../coding/contract/workspace.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";

export const CHANGE: Change = {
  worktree: "work",
  base: "a".repeat(40),
  commit: "b".repeat(40),
  branch: "b",
  files: ["f"],
  moreFiles: 0,
  added: 1,
  removed: 0,
  behind: 0,
};

/** Without `status`, the tests were not run. */
export function changeWith(status?: CheckStatus, more: Partial<Evidence> = {}): Change {
  const tests = status && {
    command: "npm test",
    before: { status: "passed" as const, output: "" },
    after: { status, output: "the output" },
  };
  const evidence = { tree: "t", recentSubjects: [], setup: [], findings: [], moreFindings: 0 };
  return { ...CHANGE, evidence: { ...evidence, ...(tests && { tests }), ...more } };
}

export const stepsOf = (...steps: object[]): RunStep[] =>
  steps.map(
    (step, at) => ({ key: String(at), depth: 0, state: "ok", startedAt: at, endedAt: at + 1, ...step }) as RunStep,
  );
