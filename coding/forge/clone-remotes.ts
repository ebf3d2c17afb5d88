/** Finds out which repositories a checkout is a clone of. */
import { distinctRepositories, repositoryName, addressOf } from "../../shared/workflows/contract/repository-names.ts";

/** A line of `git remote --verbose`, such as `origin<TAB>git@example.com:acme/shop.git (fetch)`. */
const FETCH_LINE = /^(\S+)\t(.+) \(fetch\)/gm;
/** In the clone of a fork, `upstream` is the original. */
const USUAL_REMOTES = ["upstream", "origin"];
/** The user and password of a URL such as `https://alice:secret@example.com/acme/shop.git`. */
const CREDENTIAL = /(?<=^\w+:\/\/)[^/]*@/;

/**
 * Reads the output of `git remote --verbose`, and leaves out remotes that are not on a server. Beside `upstream` or
 * `origin`, another remote may be a different project, such as that of a subtree, so it does not count.
 */
export function repositoriesOfClone(listing: string): { name: string; url: string }[] {
  const remotes = Array.from(listing.matchAll(FETCH_LINE), ([, remote, url = ""]) => ({ remote, url })).filter(
    ({ url }) => addressOf(url) !== undefined,
  );
  const usual = USUAL_REMOTES.flatMap((name) => remotes.filter(({ remote }) => remote === name));
  const chosen = usual.length > 0 ? usual : remotes;
  return distinctRepositories(
    chosen.map(({ url }) => ({ name: repositoryName(url), url: url.replace(CREDENTIAL, "") })),
  );
}
