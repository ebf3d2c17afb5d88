/** Reads from the history of a repository's open issues who added their labels. */
import { z } from "zod";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { isSameName } from "../../shared/workflows/contract/forge-events.ts";
import type { AddedLabel, LabelsAnswer, LabelsArgs } from "../contract/labels.ts";
import { type Forge, Text, User, listOf } from "./forge.ts";
import { ForgeError, unlessStatus } from "./http.ts";

const MAX_BODY_LENGTH = 16_000;
const CUT_NOTE = "\n[The rest of the issue's text is left out.]";
/** An answer ends with the issue that takes it past this size. */
const MAX_ANSWER_BYTES = 100_000;
const MAX_TIMELINE_PAGES = 200;
/** Adding a label updates the issue too, and the two times can be in different seconds. */
export const LABEL_UPDATE_MS = 1000;

const LAST_EDIT_QUERY = `query($owner: String!, $name: String!, $number: Int!) {
  repository(owner: $owner, name: $name) { issue(number: $number) { lastEditedAt } }
}`;
const LastEdit = z.object({ issue: z.object({ lastEditedAt: z.string().nullable() }) });

const Label = z.object({ name: z.string() });
const Repository = z.object({ id: z.int(), full_name: z.string(), html_url: z.string() });
const Issue = z.object({
  number: z.int(),
  title: Text,
  body: Text,
  html_url: z.string(),
  state: z.string(),
  updated_at: Text,
  user: User,
  labels: listOf(Label),
  pull_request: z.unknown().optional(),
});
type Issue = z.infer<typeof Issue>;

/** A deleted account is `null`. */
const Sender = z.object({ login: z.string(), id: z.int(), full_name: Text, email: Text }).nullish();
const HistoryEntry = z.object({ id: z.int(), created_at: z.iso.datetime({ offset: true }), label: Label.nullish() });
const GitHubEvent = HistoryEntry.extend({ event: z.string(), actor: Sender });
/** The body of a label's entry is "1" if it was added, and empty if it was removed. */
const GiteaEntry = HistoryEntry.extend({ type: z.string(), body: Text, user: Sender });
type Addition = z.infer<typeof HistoryEntry> & { readonly sender: z.infer<typeof Sender> };

export async function readAddedLabels(forge: Forge, args: LabelsArgs): Promise<LabelsAnswer> {
  const { id, full_name: fullName, html_url: webUrl } = await forge.call("GET", "", Repository);
  const answer: LabelsAnswer = { repository: { id, fullName, webUrl }, added: [] };
  for (const issue of await labelledIssues(forge, args)) {
    if (Buffer.byteLength(JSON.stringify(answer)) > MAX_ANSWER_BYTES) return { ...answer, next: issue.number };
    const additions = await additionsTo(forge, issue.number, args.since);
    for (const label of wantedLabels(issue, args)) {
      const latest = additions.findLast((each) => isSameName(each.label?.name, label));
      const added = latest && describe(issue, label, latest);
      if (added === undefined || added.at < args.since) continue;
      answer.added.push({ ...added, mayBeEdited: await mayBeEditedAfter(forge, issue, added.at) });
    }
  }
  return answer;
}

async function mayBeEditedAfter(
  forge: Forge,
  { number, updated_at: updatedAt }: Issue,
  time: number,
): Promise<boolean> {
  if (Date.parse(updatedAt) <= time + LABEL_UPDATE_MS) return false;
  // Gitea's API has no record of a body's edits, so a later comment could hide one.
  if (forge.kind === "gitea") return true;
  const events = await forge.list(`/issues/${number}/events`, listOf(GitHubEvent));
  if (events.some(({ event, created_at: at }) => event === "renamed" && Date.parse(at) > time)) return true;
  const found = await forge.query(LAST_EDIT_QUERY, { number }, LastEdit).catch(unlessStatus(400, 403, 404));
  if (found === undefined) return true;
  const { lastEditedAt } = found.issue;
  return lastEditedAt !== null && Date.parse(lastEditedAt) > time;
}

const wantedLabels = (issue: Issue, { labels }: LabelsArgs): string[] =>
  issue.labels.map(({ name }) => name).filter((name) => labels.some((wanted) => isSameName(wanted, name)));

const sinceQuery = (since: number): string => `since=${new Date(since).toISOString().replace(/\.\d+Z$/, "Z")}`;

async function labelledIssues(forge: Forge, args: LabelsArgs): Promise<Issue[]> {
  const { labels, since, issue: only, from = 1 } = args;
  const listed: Issue[] = [];
  if (only === undefined) {
    // Adding a label counts as an update of the issue.
    for (const label of labels) {
      const path = `/issues?state=open&labels=${encodeURIComponent(label)}&${sinceQuery(since)}`;
      listed.push(...(await forge.list(path, listOf(Issue))));
    }
  } else {
    const found = await forge.call("GET", `/issues/${only}`, Issue).catch(unlessStatus(404, 410));
    if (found !== undefined) listed.push(found);
  }
  // Both forges also list pull requests, and Gitea ignores a label that does not exist.
  return [...new Map(listed.map((issue) => [issue.number, issue])).values()]
    .filter((issue) => issue.state === "open" && !issue.pull_request && wantedLabels(issue, args).length > 0)
    .filter(({ number }) => number >= from)
    .toSorted((a, b) => a.number - b.number);
}

/** Oldest first. It may leave out those before `since`. */
async function additionsTo(forge: Forge, issue: number, since: number): Promise<Addition[]> {
  const additions =
    forge.kind === "github"
      ? (await forge.list(`/issues/${issue}/events`, listOf(GitHubEvent)))
          .filter(({ event }) => event === "labeled")
          .map((event) => ({ ...event, sender: event.actor }))
      : (await giteaTimeline(forge, issue, since))
          .filter(({ type, body }) => type === "label" && body === "1")
          .map((entry) => ({ ...entry, sender: entry.user }));
  return additions.toSorted((a, b) => a.id - b.id);
}

/** This list has no links, and its count is that of the page, so only an empty page shows its end. */
async function giteaTimeline(forge: Forge, issue: number, since: number): Promise<z.infer<typeof GiteaEntry>[]> {
  const entries: z.infer<typeof GiteaEntry>[] = [];
  for (let page = 1; page <= MAX_TIMELINE_PAGES; page += 1) {
    const path = `/issues/${issue}/timeline?${sinceQuery(since)}&limit=50&page=${page}`;
    const found = await forge.call("GET", path, listOf(GiteaEntry));
    if (found.length === 0) return entries;
    entries.push(...found);
  }
  throw new ForgeError(400, `the history of issue ${issue} has more than ${MAX_TIMELINE_PAGES} pages`);
}

function describe(issue: Issue, label: string, { id, created_at: at, sender }: Addition): AddedLabel | undefined {
  if (!sender) return undefined;
  return {
    id,
    label,
    at: Date.parse(at),
    sender: { login: sender.login, id: sender.id, name: sender.full_name, email: sender.email },
    issue: {
      number: issue.number,
      title: issue.title.toWellFormed(),
      body: keepStart(issue.body, MAX_BODY_LENGTH, CUT_NOTE).toWellFormed(),
      url: issue.html_url,
      author: issue.user?.login ?? "",
      labels: issue.labels.map(({ name }) => name),
    },
  };
}
