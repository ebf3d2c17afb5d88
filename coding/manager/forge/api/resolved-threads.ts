/** Finds the resolved threads of a pull request on GitHub, whose REST API does not show them. */
import { z } from "zod";
import type { Forge } from "../../../forge/forge.ts";

const QUERY = `query($owner: String!, $name: String!, $number: Int!, $after: String) {
  repository(owner: $owner, name: $name) {
    pullRequest(number: $number) {
      reviewThreads(first: 100, after: $after) {
        nodes { isResolved comments(first: 1) { nodes { fullDatabaseId } } }
        pageInfo { hasNextPage endCursor }
      }
    }
  }
}`;

const Thread = z.object({
  isResolved: z.boolean(),
  comments: z.object({ nodes: z.array(z.object({ fullDatabaseId: z.coerce.number() })) }),
});
const Page = z.object({
  nodes: z.array(Thread),
  pageInfo: z.object({ hasNextPage: z.boolean(), endCursor: z.string().nullable() }),
});
const Answer = z.object({ pullRequest: z.object({ reviewThreads: Page }) });

/** Returns the id of each resolved thread's first comment. */
export async function resolvedThreads(forge: Forge, number: number): Promise<Set<number>> {
  const ids = new Set<number>();
  let after: string | null = null;
  do {
    const answer: z.infer<typeof Answer> = await forge.query(QUERY, { number, after }, Answer);
    const { nodes, pageInfo } = answer.pullRequest.reviewThreads;
    const firstComments = nodes.filter(({ isResolved }) => isResolved).flatMap(({ comments }) => comments.nodes);
    for (const { fullDatabaseId } of firstComments) ids.add(fullDatabaseId);
    after = pageInfo.hasNextPage ? pageInfo.endCursor : null;
  } while (after !== null);
  return ids;
}
