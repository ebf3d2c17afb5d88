/** Writes a comment on an issue or a pull request. */

/** An agent's text, which the manager makes harmless. */
export type Quote = { readonly title?: string; readonly text: string };
type Comment = { readonly issue: { number: number; url?: string }; readonly key: string; readonly body: string };

/** Replaces the comment with the same `key`, and returns its address. */
export async function writeComment(comment: Comment, quotes: readonly Quote[]): Promise<string> {
  const args: object = quotes.length === 0 ? comment : { ...comment, quotes };
  const written: unknown = await cotal.call("manager", "comment", args, { name: "comment", deadline: "45m" });
  return (written as { url: string }).url;
}
