/**
 * Describes a comparison of tests by name. The built-in workflows and the web console import this file, so it may use only
 * the workflow language.
 */
import type { TestComparison } from "./evidence.ts";
import { printable } from "./printable.ts";

type Names = { readonly count: number; readonly names: readonly string[] };
type Comparison = Pick<TestComparison, "result" | "reason"> & {
  readonly [List in "newlyFailing" | "fixed" | "stillFailing" | "noLongerRun"]: Names;
};
type Fact = { readonly tone: "good" | "warn" | "bad"; readonly text: string };

/** For people. An agent gets all the names that the evidence has. */
const MAX_NAMED_TESTS = 5;
const MAX_NAME_LENGTH = 150;

/** Whether the check fails only in tests that failed before the change. */
export function hasOnlyOldFailures(
  tests:
    | { readonly after?: { readonly status: string } | undefined; readonly byName?: Comparison | undefined }
    | undefined,
): boolean {
  const result = tests?.byName?.result;
  return tests?.after?.status === "failed" && (result === "no-new-failures" || result === "unconfirmed");
}

export const RAN_IN_FAILING_TESTS = "A line also counts as run if only a failing test ran it.";

/** Each name is quoted, so that it cannot pass for another name or for Cotal's own words. */
export function namesText({ count, names }: Names, limit = MAX_NAMED_TESTS): string {
  const named = names.slice(0, limit).map((name) => `"${printable(name, MAX_NAME_LENGTH).replaceAll('"', "'")}"`);
  return `${named.join(", ")}${count > named.length ? ` and ${count - named.length} more` : ""}`;
}

export function nameFacts(comparison: Comparison, limit = MAX_NAMED_TESTS): Fact[] {
  const { result, reason = "", newlyFailing, noLongerRun, fixed, stillFailing } = comparison;
  const lists = [
    ["bad", result === "incomplete" ? "Failing, and not reported before" : "Newly failing", newlyFailing],
    ["warn", "No longer run", noLongerRun],
    ["good", "Fixed", fixed],
    ["warn", "Still failing", stillFailing],
  ] as const;
  const facts = lists.flatMap(([tone, title, names]): Fact | [] =>
    names.count === 0 ? [] : { tone, text: `${title}: ${namesText(names, limit)}` },
  );
  const why = printable(reason, 400);
  if (result === "incomplete")
    return [{ tone: "warn", text: `New failures cannot be ruled out, because ${why}.` }, ...facts];
  return result === "new-failures" && reason !== "" ? [{ tone: "bad", text: `New failure: ${why}.` }, ...facts] : facts;
}
