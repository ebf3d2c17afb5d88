/** What a simulation of a workflow answers in place of a manager's workspace. */
import { isObject } from "../../shared/core/contract/json.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import type { SimulatedAnswers } from "../../shared/workflows/language/library/step-table.ts";
import type { EffectRequest, JsonRecord } from "../../shared/workflows/language/types.ts";

const BASE_COMMIT = "0".repeat(40);
const NEW_COMMIT = "1".repeat(40);

export const TIMED_OUT_COMMAND = { ok: false, exitCode: null, stdout: "", stderr: "", stopped: "timeout" };

const callsManager = (request: EffectRequest, command: string): boolean =>
  request.kind === "call" && request.input.endpoint === EndpointName.Manager && request.input.command === command;

function placeholder(request: EffectRequest): JsonRecord | undefined {
  if (callsManager(request, "feedback"))
    return { state: "merged", number: 1, url: "text", commit: NEW_COMMIT, items: [], needsRebase: false, ignored: [] };
  switch (request.kind) {
    case "exec":
      return { ok: true, exitCode: 0, stdout: "", stderr: "" };
    case "diff":
      return placeholderChange(request);
    case "land":
      return request.input.via === "pr"
        ? { landed: false, reason: "pull-request", detail: "text", url: "text" }
        : { landed: true, commit: request.input.change.commit };
    default:
      return undefined;
  }
}

function placeholderChange({ input, requestId }: EffectRequest<"diff">): JsonRecord {
  const { worktree, message, ...options } = input;
  const passed = { status: "passed", output: "" };
  const tests = options.check === undefined ? {} : { tests: { command: options.check, before: passed, after: passed } };
  const facts = { message: message ?? "text", recentSubjects: [], setup: [], findings: [], moreFindings: 0 };
  // Each step's files differ from the last one's.
  const evidence = Object.keys(options).length > 0 && { evidence: { tree: requestId, ...facts, ...tests } };
  const commits = { base: BASE_COMMIT, commit: NEW_COMMIT, branch: `cotal-run/simulation/${worktree}` };
  return { worktree, ...commits, files: ["file"], moreFiles: 0, added: 1, removed: 0, behind: 0, ...evidence };
}

/** Returns the fields of a placeholder, changed to agree with the fields that the script gives. */
function defaultFields(request: EffectRequest, { ok, exitCode, landed, reason }: JsonRecord): JsonRecord {
  if (request.kind === "land" && landed !== true && (landed === false || reason !== undefined))
    return { landed: false, reason: "conflict", detail: "text" };
  const hasFailed = request.kind === "exec" && (ok === false || (exitCode !== undefined && exitCode !== 0));
  return { ...placeholder(request), ...(hasFailed && { ok: false, exitCode: 1 }) };
}

function complete(request: EffectRequest, answer: JsonRecord): JsonRecord {
  const fields = defaultFields(request, answer);
  const [usual, given] = [fields["evidence"], answer["evidence"]];
  return { ...fields, ...answer, ...(isObject(usual) && isObject(given) && { evidence: { ...usual, ...given } }) };
}

export const SIMULATED_ANSWERS: SimulatedAnswers = {
  placeholder,
  complete,
  // A simulation has no manager to wait for.
  needsNoAnswer: (request) => callsManager(request, "reserve"),
};
