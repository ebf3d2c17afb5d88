/**
 * Reads how the checks of a commit have ended. A check can run several times, after a retry or for two events, and its
 * newest run counts.
 */
import { stripVTControlCharacters } from "node:util";
import { z } from "zod";
import { keepEnd } from "../../../../shared/core/contract/shorten.ts";
import { type Forge, Text, listOf } from "../../../forge/forge.ts";
import { ForgeError, unlessStatus } from "../../../forge/http.ts";

const LOG_CHARACTERS = 4000;
const FAILED = new Set(["failure", "error", "timed_out", "startup_failure"]);
const ACTIONS = "github-actions";
/** What GitHub puts before each line of a log, such as `2026-01-01T00:00:00.1Z `. */
const TIMESTAMP = /^[\d-]+T[\d:.]+Z /gm;

/** GitHub's `state` is Gitea's `status`. */
const Status = z.object({
  id: z.number(),
  context: Text,
  state: Text,
  status: Text,
  description: Text,
  target_url: Text,
});
/** A job of GitHub Actions is a check run too. */
const CheckRun = z.object({
  id: z.number(),
  name: Text,
  conclusion: Text,
  html_url: Text,
  app: z.object({ slug: Text }).nullish(),
  check_suite: z.object({ id: z.number() }).nullish(),
  output: z.object({ title: Text, summary: Text, text: Text }).optional(),
});
type CheckRun = z.infer<typeof CheckRun>;
/** One run of a workflow file. Its jobs are the check runs of its suite. */
const WorkflowRun = z.object({
  id: z.number(),
  workflow_id: z.number(),
  check_suite_id: z.number().optional(),
  name: Text,
  path: Text,
  status: Text,
  conclusion: Text,
  html_url: Text,
});
type WorkflowRun = z.infer<typeof WorkflowRun>;

/** `details` can download a log, so call it only for a failure that is new. */
export type FailedCheck = { readonly name: string; readonly details: () => Promise<string> };
export type Checks = {
  readonly failed: FailedCheck[];
  /** These do not run until a person approves them, as for a first contribution from a fork. */
  readonly waiting: { readonly name: string; readonly url: string }[];
};

const lines = (...parts: (string | undefined)[]): string => parts.filter(Boolean).join("\n");
const pageOf = <T>(field: string, item: z.ZodType<T>): z.ZodType<T[]> =>
  z.object({ [field]: z.array(item) }).transform((page) => page[field] ?? []);
const newestOfEach = <T extends { id: number }>(all: readonly T[], keyOf: (each: T) => unknown): T[] => [
  ...new Map(all.toSorted((a, b) => a.id - b.id).map((each) => [keyOf(each), each])).values(),
];

export async function readChecks(forge: Forge, commit: string): Promise<Checks> {
  const statuses = await forge.list(`/commits/${commit}/statuses`, listOf(Status));
  const failedStatuses = newestOfEach(statuses, ({ context }) => context)
    .filter(({ state, status }) => FAILED.has(state || status))
    .map((each) => ({ name: each.context, details: async () => lines(each.description, each.target_url) }));
  if (forge.kind !== "github") return { failed: failedStatuses, waiting: [] };

  const { jobs, workflows } = await readRuns(forge, commit);
  const newestWorkflows = newestOfEach(workflows, ({ workflow_id: file }) => file);
  const replaced = workflows.filter((run) => run.conclusion === "cancelled" && !newestWorkflows.includes(run));
  // A job that waits for the others fails when they are cancelled, so no job of such a run counts.
  const currentJobs = jobs.filter((job) => !replaced.some((run) => isJobOf(run, job)));
  const newestJobs = newestRunOfEachJob(currentJobs, workflows);
  const failedJobs = newestJobs
    .filter((job) => FAILED.has(job.conclusion) || wasCancelledAlone(job, jobs, workflows))
    .map((job) => ({ name: job.name, details: () => describeJob(forge, job) }));
  const invalid = newestWorkflows.filter((run) => FAILED.has(run.conclusion) && jobsOf(run, jobs).length === 0);
  const waiting = [...newestWorkflows, ...newestJobs].filter(({ conclusion }) => conclusion === "action_required");
  return {
    failed: [...failedStatuses, ...failedJobs, ...invalid.map(invalidWorkflow)],
    waiting: waiting.map(({ name, html_url: url }) => ({ name, url })),
  };
}

/** A fine-grained token may be able to read only the checks, or only Actions. */
async function readRuns(forge: Forge, commit: string): Promise<{ jobs: CheckRun[]; workflows: WorkflowRun[] }> {
  const listWorkflows = (): Promise<WorkflowRun[]> =>
    forge.list(`/actions/runs?head_sha=${commit}`, pageOf("workflow_runs", WorkflowRun));
  // The workflows are read first, so that one that has failed is never seen without its jobs.
  const readable = await listWorkflows().catch(unlessStatus(403, 404));
  const checkRuns = await forge
    .list(`/commits/${commit}/check-runs`, pageOf("check_runs", CheckRun))
    .catch(unlessStatus(403));
  if (checkRuns !== undefined) return { jobs: checkRuns, workflows: readable ?? [] };

  // If neither can be read, this throws the forge's reason.
  const workflows = readable ?? (await listWorkflows());
  const jobs: CheckRun[] = [];
  for (const { id, check_suite_id: suite } of workflows) {
    const listed = await forge.list(`/actions/runs/${id}/jobs`, pageOf("jobs", CheckRun));
    jobs.push(...listed.map((job) => ({ ...job, app: { slug: ACTIONS }, check_suite: { id: suite ?? id } })));
  }
  return { jobs, workflows };
}

const isJobOf = (run: WorkflowRun, job: CheckRun): boolean => job.check_suite?.id === (run.check_suite_id ?? run.id);
const jobsOf = (run: WorkflowRun, jobs: readonly CheckRun[]): CheckRun[] => jobs.filter((job) => isJobOf(run, job));

/** Two workflow files can each have a job `build`, and a pass of one must not hide a failure of the other. */
function newestRunOfEachJob(jobs: readonly CheckRun[], workflows: readonly WorkflowRun[]): CheckRun[] {
  const keyOf = (job: CheckRun): string =>
    `${job.app?.slug} ${workflows.find((run) => isJobOf(run, job))?.workflow_id} ${job.name}`;
  // A job that a later event skipped says nothing about the commit.
  return newestOfEach(
    jobs.filter(({ conclusion }) => conclusion !== "skipped"),
    keyOf,
  );
}

/** A job that exceeds its time limit is `cancelled`. So is one that another job's failure or a newer run has stopped. */
function wasCancelledAlone(job: CheckRun, jobs: readonly CheckRun[], workflows: readonly WorkflowRun[]): boolean {
  if (job.conclusion !== "cancelled") return false;
  const run = workflows.find((each) => isJobOf(each, job));
  if (run === undefined) return true;
  const isReplacing = ({ id, workflow_id: file, status }: WorkflowRun): boolean =>
    file === run.workflow_id && id > run.id && status !== "completed";
  return !workflows.some(isReplacing) && !jobsOf(run, jobs).some(({ conclusion }) => FAILED.has(conclusion));
}

function invalidWorkflow({ name, path, html_url: url }: WorkflowRun): FailedCheck {
  return { name, details: async () => lines(`No job started, so the workflow file ${path} is probably invalid.`, url) };
}

async function describeJob(forge: Forge, { id, conclusion, output, app, html_url: url }: CheckRun): Promise<string> {
  return lines(
    conclusion === "cancelled" ? "It was cancelled, by a person or because it exceeded its time limit." : "",
    output?.title,
    url,
    output?.summary,
    output?.text,
    app?.slug === ACTIONS ? await endOfLog(forge, id) : "",
  );
}

async function endOfLog(forge: Forge, job: number): Promise<string> {
  try {
    const log = await forge.text(`/actions/jobs/${job}/logs`);
    // The job's clean-up follows its last error.
    const end = log.includes("##[error]") ? log.indexOf("\n", log.lastIndexOf("##[error]")) : -1;
    const text = stripVTControlCharacters(log.slice(0, end < 0 ? undefined : end).slice(-10 * LOG_CHARACTERS));
    return `The end of its log:\n${keepEnd(text.replaceAll(TIMESTAMP, ""), LOG_CHARACTERS)}`;
  } catch (thrown) {
    if (thrown instanceof ForgeError) return `Its log cannot be read: ${thrown.message}`;
    throw thrown;
  }
}

const IssueEvent = z.object({ id: z.number(), event: Text });

/** Returns the id of the event that removed an open pull request from GitHub's merge queue, unless it is queued again. */
export async function removalFromMergeQueue(forge: Forge, pull: number): Promise<number | undefined> {
  if (forge.kind !== "github") return undefined;
  const events = await forge.list(`/issues/${pull}/events`, listOf(IssueEvent));
  const last = events.findLast(({ event }) => event.endsWith("_merge_queue"));
  if (last?.event !== "removed_from_merge_queue") return undefined;
  // A merge removes it from the queue too.
  return (await forge.pull(pull)).state === "open" ? last.id : undefined;
}
