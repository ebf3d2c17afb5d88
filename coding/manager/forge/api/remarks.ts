/** Reads what people and bots have written on a pull request: comments, reviews, and comments on lines. */
import { z } from "zod";
import { Comment, type Forge, Text, listOf } from "../../../forge/forge.ts";
import { MARKER } from "../../../../shared/workflows/contract/forge-events.ts";

const Authored = Comment.extend({ author_association: Text });
const Review = Authored.extend({
  state: Text,
  dismissed: z.boolean().optional(),
  comments_count: z.int().optional(),
  official: z.boolean().optional(),
});
type Review = z.infer<typeof Review>;
const line = z.int().nullish();
const LineComment = Authored.extend({
  path: Text,
  diff_hunk: Text,
  created_at: Text,
  updated_at: Text,
  pull_request_review_id: z.number().nullish(),
  // GitHub's fields. A comment on a line that has since changed has only the `original` ones.
  in_reply_to_id: z.number().nullish(),
  side: Text,
  start_line: line,
  line,
  original_start_line: line,
  original_line: line,
  // Gitea's fields. `original_position` is a line on the old side of the diff.
  position: line,
  original_position: line,
  resolver: z.unknown().optional(),
});
type LineComment = z.infer<typeof LineComment>;

export type RemarkLocation = {
  readonly path: string;
  /** Absent for a comment on a whole file. */
  readonly lines: { readonly first: number; readonly last: number } | undefined;
  /** `old` counts the lines from before the change, as for a deleted one. */
  readonly side: "old" | "new";
  /** The diff up to the last of those lines. */
  readonly hunk: string;
};
export type Remark = {
  readonly id: string;
  readonly author: string;
  readonly body: string;
  /** GitHub's word for the author's relation to the repository, such as `OWNER`. */
  readonly association: string;
  /** Whether Gitea counts one of the author's reviews towards a merge. */
  readonly isOfficialReviewer: boolean;
  readonly location?: RemarkLocation;
  /** On GitHub, the id of the first comment of its thread. See `resolvedThreads`. */
  readonly threadId?: number;
  /** The earlier comments of its thread. One that was edited after this remark has no `body`. */
  readonly thread?: readonly { readonly author: string; readonly body: string | undefined }[];
};

/**
 * Lists what anyone but Cotal wrote, except in pending or dismissed reviews, as the text of an approval, and in Gitea's
 * resolved threads.
 */
export async function remarksOn(forge: Forge, pull: number): Promise<Remark[]> {
  const comments = await forge.list(`/issues/${pull}/comments`, listOf(Authored));
  const reviews = (await forge.list(`/pulls/${pull}/reviews`, listOf(Review))).filter(
    ({ state, dismissed }) => dismissed !== true && !["PENDING", "DISMISSED"].includes(state),
  );
  const onLines = await lineComments(forge, pull, reviews);
  // Gitea marks only the first comment of a resolved thread. Its replies belong to the same review.
  const conversationOf = (each: LineComment): string => `${each.pull_request_review_id} ${placeOnGitea(each)}`;
  const resolved = new Set(onLines.filter(({ resolver }) => resolver).map(conversationOf));
  const isCurrent = (each: LineComment): boolean =>
    !resolved.has(conversationOf(each)) &&
    (!each.pull_request_review_id || reviews.some(({ id }) => id === each.pull_request_review_id));
  const remark = (kind: string, { id, user, body, author_association: association }: z.infer<typeof Authored>) => ({
    id: `${kind} ${id}`,
    author: user?.login ?? "",
    body,
    association,
    isOfficialReviewer: reviews.some((review) => review.official === true && review.user?.login === user?.login),
  });
  return [
    ...comments.map((each) => remark("comment", each)),
    ...reviews.filter(({ state }) => state !== "APPROVED").map((each) => remark("review", each)),
    ...onLines.filter(isCurrent).map((each) => ({
      ...remark("line", each),
      location: forge.kind === "github" ? locationOnGitHub(each) : locationOnGitea(each),
      thread: threadBefore(forge, each, onLines),
      ...(forge.kind === "github" && { threadId: each.in_reply_to_id ?? each.id }),
    })),
  ].filter(({ author, body }) => author !== "" && body.trim() !== "" && !body.startsWith(MARKER));
}

async function lineComments(forge: Forge, pull: number, reviews: readonly Review[]): Promise<LineComment[]> {
  const paths =
    forge.kind === "github"
      ? ["comments"]
      : reviews.flatMap(({ id, comments_count: count }) => (count === 0 ? [] : `reviews/${id}/comments`));
  const lists = await Promise.all(paths.map((path) => forge.list(`/pulls/${pull}/${path}`, listOf(LineComment))));
  return lists.flat().toSorted((a, b) => a.id - b.id);
}

function locationOnGitHub(comment: LineComment): RemarkLocation {
  const [first, last] = comment.line
    ? [comment.start_line, comment.line]
    : [comment.original_start_line, comment.original_line];
  const lines = last ? { first: first ?? last, last } : undefined;
  return { path: comment.path, lines, side: comment.side === "LEFT" ? "old" : "new", hunk: comment.diff_hunk };
}

function locationOnGitea({ path, position, original_position: old, diff_hunk: hunk }: LineComment): RemarkLocation {
  const number = position || old;
  return { path, lines: number ? { first: number, last: number } : undefined, side: position ? "new" : "old", hunk };
}

const placeOnGitea = ({ path, position, original_position: old }: LineComment): string => `${position} ${old} ${path}`;

function threadBefore(forge: Forge, reply: LineComment, all: readonly LineComment[]): NonNullable<Remark["thread"]> {
  // Gitea shows the comments on one line as one conversation.
  const threadOf = (each: LineComment): unknown =>
    forge.kind === "github" ? (each.in_reply_to_id ?? each.id) : placeOnGitea(each);
  // Whoever answers a comment has not seen what its author changed later.
  const isEditedLater = ({ updated_at: edited }: LineComment): boolean =>
    Date.parse(edited) > Date.parse(reply.updated_at || reply.created_at);
  return all
    .filter((each) => each.id < reply.id && threadOf(each) === threadOf(reply))
    .map((each) => ({ author: each.user?.login ?? "", body: isEditedLater(each) ? undefined : each.body }));
}
