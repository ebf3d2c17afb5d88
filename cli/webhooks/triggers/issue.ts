/** What an event of GitHub or Gitea says about its issue, its labels and its sender. */
import { z } from "zod";
import { Subject as RunSubject } from "../../../shared/workflows/contract/subject.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { Author, IssueRef, MergeGroup, MARKER } from "../../../shared/workflows/contract/forge-events.ts";

const MAX_TITLE_LENGTH = 256;

const optional = <T extends z.ZodType>(schema: T) => schema.optional().catch(undefined);
const Text = optional(z.string().transform((text) => text.toWellFormed()));
const Label = z.object({ name: z.string() }).transform(({ name }) => name);
const Labels = z
  .array(Label)
  .nullable()
  .transform((names) => names ?? []);
const Subject = z.object({
  number: IssueRef.shape.number,
  title: Text,
  html_url: optional(Text.pipe(IssueRef.shape.url)),
  state: Text,
  labels: optional(Labels),
  /** A comment's event describes a pull request as an issue with this field. */
  pull_request: optional(z.object({})),
});

/** Such as `refs/heads/gh-readonly-queue/main/pr-12-3f9c01a`, which names the queued pull request. */
const QUEUE_BRANCH = /^(?:refs\/heads\/)?(gh-readonly-queue\/.+\/pr-(\d+)-\w+)$/;
const QueuedPull = z
  .object({ head_ref: z.string(), head_sha: z.string(), base_sha: z.string() })
  .transform(({ head_ref: ref, head_sha: commit, base_sha: base }): unknown => {
    const [, branch, number] = QUEUE_BRANCH.exec(ref) ?? [];
    return { number: Number(number), commits: { branch, base, commit } };
  })
  .pipe(z.object({ number: IssueRef.shape.number, commits: MergeGroup }));
const Changes = z.object({
  added_labels: optional(Labels),
  /** The earlier target of a pull request: `base` on GitHub, and `ref` on Gitea. */
  base: optional(z.object({})),
  ref: optional(z.object({})),
});

/** Parses any object. A field of another shape counts as absent. */
export const ForgeEvent = z.object({
  action: Text,
  issue: optional(Subject),
  pull_request: optional(Subject),
  comment: optional(z.object({ body: Text })),
  /** The label that GitHub added or removed. */
  label: optional(Label),
  changes: optional(Changes),
  merge_group: optional(QueuedPull),
  repository: optional(z.object({ id: optional(z.int()), full_name: Text, html_url: Text })),
  sender: optional(z.object({ login: Text, id: optional(z.int()), full_name: Text, email: Text })),
});
export type ForgeEvent = z.infer<typeof ForgeEvent>;

const subjectOf = (event: ForgeEvent) => event.issue ?? event.pull_request;
const oneLine = (text: string): string => text.replaceAll(/[\p{Cc}\p{Bidi_Control}\s]+/gu, " ").trim();

/** Gitea has no action `labeled`. It has one for every change of labels. */
export function addedLabels(event: ForgeEvent): string[] {
  const { action, label, changes } = event;
  if (action === "labeled") return label === undefined ? [] : [label];
  return action === "label_updated" ? (changes?.added_labels ?? subjectOf(event)?.labels ?? []) : [];
}

/** An event about labels must add one of `wanted`. For any other, it is enough that the issue has one. */
export function hasLabel(event: ForgeEvent, wanted: readonly string[]): boolean {
  const { state, labels = [] } = subjectOf(event) ?? {};
  const isAboutLabels = event.action?.includes("label") === true;
  if (isAboutLabels && state === "closed") return false;
  const names = (isAboutLabels ? addedLabels(event) : labels).map((name) => name.toLowerCase());
  return wanted.some((name) => names.includes(name.toLowerCase()));
}

export const isRetargeted = (event: ForgeEvent | undefined): boolean =>
  (event?.changes?.base ?? event?.changes?.ref) !== undefined;

/** Cotal may comment with a listed sender's token, and one run's comment must not start the next run. */
export const isOwnComment = ({ comment }: ForgeEvent): boolean => comment?.body?.startsWith(MARKER) === true;

/** Equal for all events of one issue or pull request. */
export function issueKey(event: ForgeEvent): string | undefined {
  const subject = subjectOf(event);
  return subject && (subject.html_url ?? `${event.repository?.full_name ?? ""}#${subject.number}`);
}

/** The repository and the number that a run's questions and notifications name, as far as the event has them. */
export function subjectFields(event: ForgeEvent | undefined): RunSubject | undefined {
  const number = event && (subjectOf(event) ?? event.merge_group)?.number;
  return RunSubject.safeParse({ repository: event?.repository?.full_name, ...(number !== undefined && { number }) })
    .data;
}

/** The fields `issue` and `author` of a task's input, as far as the event has them. */
export function taskFields(event: ForgeEvent): Record<string, unknown> {
  const { number, title = "", html_url: url, pull_request: pull } = event.issue ?? {};
  const issue = { number, title: keepStart(oneLine(title), MAX_TITLE_LENGTH), ...(url && { url }) };
  const author = authorOf(event);
  return { ...(number !== undefined && pull === undefined && { issue }), ...(author && { author }) };
}

/** GitHub sends no address, but attributes a commit by the account's no-reply address. */
function authorOf(event: ForgeEvent): Author | undefined {
  const { login = "", id, full_name: name, email } = event.sender ?? {};
  const url = subjectOf(event)?.html_url ?? "";
  const host = URL.canParse(url) ? new URL(url).hostname : "github.com";
  const clean = (text = ""): string => oneLine(text.replaceAll(/[<>]/g, ""));
  return Author.safeParse({
    name: clean(name) || login,
    email: clean(email) || `${id === undefined ? "" : `${id}+`}${login}@users.noreply.${host}`,
  }).data;
}
