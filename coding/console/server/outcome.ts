/** Finds which task a run works on, and whether its changes landed. A run can complete although they did not. */
import { LRUCache } from "lru-cache";
import { mayBeDeclined, wasDeclined } from "../../contract/declined.ts";
import { Feedback } from "../../contract/forge.ts";
import { describeCheckoutNeeds } from "../../contract/checkout-needs.ts";
import { LandResult } from "../../contract/workspace.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { type RunStep, type RunSummary, runsOf } from "../../../shared/workflows/client/index.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import { taskOf } from "../../contract/task.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Landing, Outcome, FailedLanding } from "../../../console/server/extension.ts";

type Known = Outcome & { readonly needsSteps: boolean };

const CACHED_RUNS = 500;
const CONCURRENCY = 4;
export const mayLand = (source: string): boolean => /\bland\b/.test(source);
const caches = new WeakMap<Session, LRUCache<string, Known>>();

export async function outcomeOf(session: Session, run: RunSummary): Promise<Outcome> {
  const { runId, programHash, endedAt } = run;
  const cache = caches.get(session) ?? new LRUCache<string, Known>({ max: CACHED_RUNS });
  caches.set(session, cache);
  const [runs, key] = [runsOf(session), `${runId} ${programHash}`];
  let known = cache.get(key);
  if (known === undefined) {
    const { source = "", input } = (await runs.get(runId, { program: true })).program ?? {};
    // Reading steps makes the host replay the run, so that is left out for programs that cannot land anything.
    known = { task: taskOf(input), needsSteps: mayLand(source) };
  }
  if (known.needsSteps && endedAt !== undefined) {
    const { steps } = await readAllSteps(runs, runId, {});
    known = { ...known, needsSteps: false, landing: landingOf(steps), isDeclined: wasDeclined(run, steps) };
  }
  cache.set(key, known);
  return { task: known.task, landing: known.landing, isDeclined: known.isDeclined };
}

/** Leaves out the runs that the user declined or stopped. One whose steps cannot be read stays. */
export async function withoutDeclined(session: Session, failed: readonly RunSummary[]): Promise<RunSummary[]> {
  const isDeclined = await mapConcurrent(failed, CONCURRENCY, async (run) => {
    if (!mayBeDeclined(run)) return false;
    // This needs no replay.
    const read = await readAllSteps(runsOf(session), run.runId, { changedAfter: 0 }).catch(() => undefined);
    return read !== undefined && wasDeclined(run, read.steps);
  });
  return failed.filter((_run, index) => !isDeclined[index]);
}

/** Returns those of the ended runs whose change did not land, or that could not be read. */
export async function failedLandings(session: Session, ended: readonly RunSummary[]): Promise<FailedLanding[]> {
  const runs = runsOf(session);
  const lands = new Map<string, boolean>();
  const check = async (run: RunSummary): Promise<FailedLanding[]> => {
    const { runId, programHash } = run;
    if (!lands.has(programHash))
      lands.set(programHash, mayLand((await runs.get(runId, { program: true })).program?.source ?? ""));
    if (lands.get(programHash) === false) return [];
    // This needs no replay, but does not say which attempts were for the same worktree.
    const { steps } = await readAllSteps(runs, runId, { changedAfter: 0 });
    if (!steps.some((step) => step.kind === "land" && attemptOf(step).hasFailed)) return [];
    const { landing } = await outcomeOf(session, run);
    return landing?.hasFailed === true ? [{ run, state: "not landed", detail: landing.text }] : [];
  };
  const found = await mapConcurrent(ended, CONCURRENCY, (run) =>
    check(run).catch((thrown: unknown) => {
      const { code, message } = toCotalError(thrown);
      // The page reports an outage, and asks again.
      if (code === ErrorCode.Unavailable || code === ErrorCode.DeadlineExceeded) throw thrown;
      return code === ErrorCode.NotFound ? [] : [{ run, state: "unknown", detail: `Cannot read this run: ${message}` }];
    }),
  );
  return found.flat();
}

/** Only the last attempt counts for each worktree. A failure is reported in preference to a success. */
export function landingOf(steps: readonly RunStep[]): Landing | undefined {
  const worktreeOf = ({ input }: RunStep): unknown => {
    const place = isObject(input) && (input["change"] ?? input["args"]);
    return isObject(place) ? place["worktree"] : undefined;
  };
  const attempts = steps.filter((step) => step.kind === "land" || endOfPullRequest(step) !== undefined);
  const last = [
    ...new Map(attempts.map((step) => [worktreeOf(step), endOfPullRequest(step) ?? attemptOf(step)])).values(),
  ];
  return last.find(({ hasFailed }) => hasFailed) ?? last.at(-1);
}

function endOfPullRequest({ kind, result }: RunStep): Landing | undefined {
  const { state = "open", url } = (kind === "call" && Feedback.safeParse(result).data) || {};
  return state === "open" ? undefined : { hasFailed: state === "closed", text: `The pull request ${url} was ${state}` };
}

function attemptOf({ state, result, error }: RunStep): Landing {
  const land = LandResult.safeParse(result).data;
  if (land === undefined) return { hasFailed: true, text: `Landing was not confirmed: ${error?.message ?? state}` };
  if (land.landed) {
    const landed = `Landed ${land.commit?.slice(0, 12) ?? ""}`.trim();
    return { hasFailed: false, text: [landed, ...describeCheckoutNeeds(land.checkoutNeeds)].join(". ") };
  }
  if (land.url !== undefined)
    return { hasFailed: false, text: `${land.takenOver ? "Updated" : "Opened"} the pull request ${land.url}` };
  return { hasFailed: true, text: `Not landed: ${land.detail ?? land.reason}` };
}
