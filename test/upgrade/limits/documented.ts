/** A limit is named by a page of the manual, and the words in which a release stated it there. */
import { execaSync } from "execa";
import { CHECKOUT, RELEASES } from "../release.ts";

/** `probe` uses an input at or just inside the limit, and throws unless it works. */
export type Limit<Subject> = readonly [page: string, words: string, probe: (subject: Subject) => unknown];

export function isDocumented([page, words]: Limit<never>): boolean {
  const git = execaSync({ cwd: CHECKOUT.root, reject: false });
  return RELEASES.toReversed().some((commit) =>
    git`git show ${commit}:docs/${page}`.stdout.replaceAll("\n", " ").includes(words),
  );
}

/** Returns the words of each limit that does not hold, with the error. */
export async function brokenLimits<Subject>(limits: readonly Limit<Subject>[], subject: Subject): Promise<string[]> {
  const broken: string[] = [];
  for (const [, words, probe] of limits) {
    try {
      await probe(subject);
    } catch (error) {
      broken.push(`${words}: ${String(error).slice(0, 300)}`);
    }
  }
  return broken;
}
