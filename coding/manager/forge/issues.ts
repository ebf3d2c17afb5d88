/** Lists and comments on the issues of the workspace's repository. */
import type { CommentAnswer, CommentArgs, IssuesAnswer, IssuesArgs } from "../../contract/forge.ts";
import type { LabelsAnswer, LabelsArgs } from "../../contract/labels.ts";
import type { Forge } from "../../forge/forge.ts";
import type { Patience } from "../../forge/http.ts";
import { readAddedLabels } from "../../forge/label-events.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import type { Tools } from "../worktrees/checkouts.ts";
import { noForgeError, requireTarget } from "./access.ts";
import { closedDependencies } from "./closed-issues.ts";
import { quote, redacted, withoutMarkers } from "./markdown.ts";
import { refusal } from "./settings.ts";

/** The result of a step must fit in a run's journal. */
const MAX_ISSUES_BYTES = 200_000;

const oneAtATime = createKeyedQueue();

export async function workspaceForge(tools: Tools, patience: Patience): Promise<Forge> {
  const { remotes, workspace } = tools;
  const url =
    remotes.settings.repository ??
    (await remotes.upstream(workspace, await requireTarget(tools, workspace), patience.signal)).url;
  const forge = await remotes.forge(workspace, url, patience);
  if (forge === undefined) throw noForgeError(url);
  return forge;
}

export async function listIssues(tools: Tools, { label }: IssuesArgs, signal: AbortSignal): Promise<IssuesAnswer> {
  const forge = await workspaceForge(tools, { signal, failsIfLimited: true });
  const issues = await forge.issues(label);
  if (Buffer.byteLength(JSON.stringify(issues)) <= MAX_ISSUES_BYTES)
    return { issues, closed: await closedDependencies(forge, issues) };
  throw refusal(
    `the ${issues.length} issues with the label ${label} have over ${MAX_ISSUES_BYTES} bytes of text`,
    "give the label to fewer issues",
  );
}

export async function listAddedLabels(tools: Tools, args: LabelsArgs, signal: AbortSignal): Promise<LabelsAnswer> {
  return readAddedLabels(await workspaceForge(tools, { signal, failsIfLimited: true }), args);
}

export function comment(tools: Tools, args: CommentArgs, patience: Patience): Promise<CommentAnswer> {
  const { issue, key } = args;
  return oneAtATime(`${tools.workspace} ${issue.number}`, async () => {
    const forge = await workspaceForge(tools, patience);
    const { owner, name } = forge.address;
    if (!(await forge.has(issue)))
      throw refusal(`${issue.url} is not issue ${issue.number} of ${owner}/${name}`, "check the manager's repository");
    return { url: await forge.comment(issue.number, key, commentText(args)) };
  });
}

/** The body may have no HTML comment, which would hide what follows it or pass for a marker. */
export function commentText({ body, quotes = [] }: Pick<CommentArgs, "body" | "quotes">): string {
  const own = redacted(body).replaceAll("<!--", "&lt;!--");
  return quotes.length === 0 ? own : `${own}\n\n${withoutMarkers(quote(quotes))}`;
}
