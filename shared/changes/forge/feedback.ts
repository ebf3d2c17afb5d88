/** Reads the failed checks and the comments of a pull request. */
import { stripVTControlCharacters } from "node:util";
import { z } from "zod";
import { keepEnd } from "../../core/contract/shorten.ts";
import { Comment, type Forge, MARKER, Text, listOf } from "./forge.ts";
import { ForgeError, unlessStatus } from "./http.ts";

const LOG_CHARACTERS = 4000;
const FAILED = new Set(["failure", "error", "timed_out", "startup_failure"]);

/** GitHub's `state` is Gitea's `status`. */
const Status = z.object({
  id: z.number(),
  context: Text,
  state: Text,
  status: Text,
  description: Text,
  target_url: Text,
});
const CheckRun = z.object({
  id: z.number(),
  name: Text,
  conclusion: Text,
  html_url: Text,
  app: z.object({ slug: Text }).nullish(),
  output: z.object({ title: Text, summary: Text, text: Text }).optional(),
});
const Review = Comment.extend({ state: Text, dismissed: z.boolean().optional(), comments_count: z.int().optional() });
const line = z.int().nullish();
const LineComment = Comment.extend({
  path: Text,
  line,
  original_line: line,
  position: line,
  original_position: line,
  pull_request_review_id: z.number().nullish(),
  resolver: z.unknown().optional(),
});

/** `details` can download a log, so call it only for a failure that is new. */
export type FailedCheck = { readonly name: string; readonly details: () => Promise<string> };
export type Remark = { readonly id: string; readonly author: string; readonly body: string; readonly place?: string };

const lines = (...parts: (string | undefined)[]): string => parts.filter(Boolean).join("\n");
const runsIn = (field: string) => z.object({ [field]: z.array(CheckRun) }).transform((page) => page[field] ?? []);
const latest = <T extends { id: number }>(all: T[], nameOf: (each: T) => string): T[] => [
  ...new Map(all.toSorted((a, b) => a.id - b.id).map((each) => [nameOf(each), each])).values(),
];

export async function failedChecks(forge: Forge, commit: string): Promise<FailedCheck[]> {
  const statuses = latest(await forge.list(`/commits/${commit}/statuses`, listOf(Status)), ({ context }) => context);
  const runs = forge.kind === "github" ? await checkRuns(forge, commit) : [];
  return [
    ...statuses
      .filter(({ state, status }) => FAILED.has(state || status))
      .map((each) => ({ name: each.context, details: async () => lines(each.description, each.target_url) })),
    ...runs
      .filter(({ conclusion }) => FAILED.has(conclusion))
      .map(({ id, name, output, app, html_url: url }) => ({
        name,
        details: async () =>
          lines(
            output?.title,
            url,
            output?.summary,
            output?.text,
            app?.slug === "github-actions" ? await endOfLog(forge, id) : "",
          ),
      })),
  ];
}

async function checkRuns(forge: Forge, commit: string): Promise<z.infer<typeof CheckRun>[]> {
  const runs = await forge.list(`/commits/${commit}/check-runs`, runsIn("check_runs")).catch(unlessStatus(403));
  if (runs !== undefined) return runs;
  // A fine-grained token may be able to read Actions, but not checks.
  const workflows = await forge.list(`/actions/runs?head_sha=${commit}`, runsIn("workflow_runs"));
  const failed = latest(workflows, ({ name }) => name).filter(({ conclusion }) => FAILED.has(conclusion));
  const jobs = await Promise.all(failed.map(({ id }) => forge.list(`/actions/runs/${id}/jobs`, runsIn("jobs"))));
  return jobs.flat().map((job) => ({ ...job, app: { slug: "github-actions" } }));
}

async function endOfLog(forge: Forge, job: number): Promise<string> {
  try {
    const log = await forge.text(`/actions/jobs/${job}/logs`);
    // The job's clean-up follows its last error.
    const end = log.includes("##[error]") ? log.indexOf("\n", log.lastIndexOf("##[error]")) : -1;
    const text = stripVTControlCharacters(log.slice(0, end < 0 ? undefined : end).slice(-10 * LOG_CHARACTERS));
    return `The end of its log:\n${keepEnd(text.replaceAll(/^[\d-]+T[\d:.]+Z /gm, ""), LOG_CHARACTERS)}`;
  } catch (thrown) {
    if (thrown instanceof ForgeError) return `Its log cannot be read: ${thrown.message}`;
    throw thrown;
  }
}

/** Lists what anyone but Cotal wrote, except in pending or dismissed reviews and as the text of an approval. */
export async function remarksOn(forge: Forge, pull: number): Promise<Remark[]> {
  const comments = await forge.list(`/issues/${pull}/comments`, listOf(Comment));
  const reviews = (await forge.list(`/pulls/${pull}/reviews`, listOf(Review))).filter(
    ({ state, dismissed }) => dismissed !== true && !["PENDING", "DISMISSED"].includes(state),
  );
  const paths =
    forge.kind === "github"
      ? ["comments"]
      : reviews.flatMap(({ id, comments_count: count }) => (count === 0 ? [] : `reviews/${id}/comments`));
  const onLines = (await Promise.all(paths.map((path) => forge.list(`/pulls/${pull}/${path}`, listOf(LineComment)))))
    .flat()
    .filter(
      ({ resolver, pull_request_review_id: review }) =>
        !resolver && (!review || reviews.some(({ id }) => id === review)),
    );
  const remark = (kind: string, { id, user, body }: z.infer<typeof Comment>): Remark => ({
    id: `${kind} ${id}`,
    author: user?.login ?? "",
    body,
  });
  return [
    ...comments.map((each) => remark("comment", each)),
    ...reviews.filter(({ state }) => state !== "APPROVED").map((each) => remark("review", each)),
    ...onLines.map((each) => {
      const at = forge.kind === "github" ? (each.line ?? each.original_line) : each.position || each.original_position;
      return { ...remark("line", each), place: at ? `${each.path}:${at}` : each.path };
    }),
  ].filter(({ author, body }) => author !== "" && body.trim() !== "" && !body.startsWith(MARKER));
}
