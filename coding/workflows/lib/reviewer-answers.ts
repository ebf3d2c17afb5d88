/** Reads a reviewer's answers, whose shape a schema cannot enforce. */
import { startOf } from "./text.ts";

type Finding = Cotal.ReviewFinding;
/** What the reviewer says about a finding once it has seen the result of its test. */
export type Decision = {
  readonly kind: NonNullable<Finding["decision"]>;
  /** The replacement, for a repair. It is empty if the reviewer gives up the test and keeps the finding. */
  readonly repair: Pick<Finding, "test" | "trial">;
  /** Whether the test fails on the base only because the base lacks the code that it tests. */
  readonly isNewCode: boolean;
};

const MAX_TEXT_LENGTH = 2000;
const MAX_PATH_LENGTH = 1024;
/** The limit of `AddedFile`. */
const MAX_CODE_LENGTH = 32_768;
const MAX_FINDINGS = 50;

/** Models use many words for these. Any other severity is blocking, so that no objection is lost. */
const MINOR_SEVERITIES = ["minor", "nit", "low", "info", "suggestion", "non-blocking"];
const TEXT_FIELDS = ["text", "message", "description"];
const DECISIONS = ["confirm", "repair", "withdraw"] as const;
/** Such as `./` in `./test/sum.test.js`. */
const CURRENT_DIRECTORY = /^\.\//;

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);
const isText = (value: unknown): value is string => typeof value === "string" && value.trim() !== "";
const pathOf = (text: string): string => startOf(text.trim().replace(CURRENT_DIRECTORY, ""), MAX_PATH_LENGTH - 1);

export function readFindings(given: unknown): Finding[] {
  if (given === undefined || given === null || given === "") return [];
  const all = listIn(given).map((each) => readFinding(each));
  if (all.length <= MAX_FINDINGS) return all;
  const isBlocking = ({ severity }: Finding): boolean => severity === "blocking";
  const worstFirst = [...all.filter((each) => isBlocking(each)), ...all.filter((each) => !isBlocking(each))];
  const rest = worstFirst.slice(MAX_FINDINGS);
  const severity = rest.some((each) => isBlocking(each)) ? "blocking" : "minor";
  const text = `The reviewer has ${rest.length} more findings, which are only in its answer.`;
  return [...worstFirst.slice(0, MAX_FINDINGS), { status: "opinion", severity, text }];
}

/** Some models write a list as JSON text, or a single finding without a list. */
function listIn(given: unknown): unknown[] {
  if (Array.isArray(given)) return given;
  if (typeof given !== "string") return [given];
  try {
    const parsed: unknown = JSON.parse(given);
    return Array.isArray(parsed) ? parsed : [given];
  } catch {
    return [given];
  }
}

/** A finding of an unexpected shape is shown as it was written. */
function readFinding(given: unknown): Finding {
  const fields = isRecord(given) ? given : { text: given };
  const { file, severity, test } = fields;
  const text = TEXT_FIELDS.map((name) => fields[name]).find((value) => isText(value)) ?? JSON.stringify(given);
  const line = Number(fields["line"]);
  const isMinor = isText(severity) && MINOR_SEVERITIES.includes(severity.trim().toLowerCase());
  return {
    status: "opinion",
    severity: isMinor ? "minor" : "blocking",
    ...(isText(file) ? { file: pathOf(file) } : {}),
    ...(isText(file) && Number.isSafeInteger(line) && line > 0 ? { line } : {}),
    text: startOf(String(text), MAX_TEXT_LENGTH),
    ...readTest(test),
  };
}

function readTest(test: unknown): Pick<Finding, "test" | "trial"> {
  if (test === undefined || test === null || test === "") return {};
  const { path, code } = isRecord(test) ? test : { path: null, code: null };
  if (!isText(path) || !isText(code)) return { trial: notRun("it lacks a path or code") };
  if (code.length > MAX_CODE_LENGTH) return { trial: notRun(`it has more than ${MAX_CODE_LENGTH} characters`) };
  return { test: { path: pathOf(path), code } };
}

export const notRun = (reason: string): Cotal.TestTrial => ({ result: "not-run", reason, output: "" });

/** Returns the decision about the finding with this number. Anything unclear is no decision, so it withdraws nothing. */
export function readDecision(decisions: readonly unknown[], number: number): Decision {
  const given = decisions.find((each) => isRecord(each) && Number(each["finding"]) === number);
  const { decision, test, newCode } = isRecord(given) ? given : { decision: null, test: null, newCode: null };
  const kind = DECISIONS.find((each) => isText(decision) && each === decision.trim().toLowerCase());
  return { kind: kind ?? "none", repair: readTest(test), isNewCode: newCode === true };
}
