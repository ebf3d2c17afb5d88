/** The parts of a GitHub or Gitea event that a trigger puts in its run's input. */
import { z } from "zod";

const number = z.int().min(1);
const commit = z.string().regex(/^(?:[0-9a-f]{40}|[0-9a-f]{64})$/, "must be a full commit hash");

/** An issue or a pull request. With `url`, it cannot be mistaken for the same number in another repository. */
export const IssueRef = z.object({ number, url: z.string().max(2000).optional() });
export type IssueRef = z.infer<typeof IssueRef>;

/** The author of a commit. */
export const Author = z.object({ name: z.string().min(1).max(256), email: z.string().max(320) });
export type Author = z.infer<typeof Author>;

/** The commit that GitHub's merge queue has made of a pull request, on `branch`, and the commit that it is based on. */
export const MergeGroup = z.strictObject({
  branch: z
    .string()
    .max(1000)
    .regex(/^gh-readonly-queue\/[^\s:*]+$/, "must be a branch of the merge queue"),
  base: commit,
  commit,
});
export type MergeGroup = z.infer<typeof MergeGroup>;

/** What the forge's API says about a repository. Its `id` stays the same when it is renamed or transferred. */
export const RepositoryIdentity = z.object({ id: z.int(), fullName: z.string(), webUrl: z.string() });
export type RepositoryIdentity = z.infer<typeof RepositoryIdentity>;

/** The start of each comment that Cotal writes. */
export const MARKER = "<!-- cotal:";

export const isSameName = (a: string | undefined, b: string): boolean => a?.toLowerCase() === b.toLowerCase();
