/** Names a repository as `owner/name`. The host is left out, because people and managers may reach a forge by different names. */
import { addressOf } from "./address.ts";

/** The end of a path such as `acme/shop.git/`. */
const GIT_SUFFIX = /(?:\.git)?\/*$/;

/** Takes a clone URL, a web address or a name. A URL without an owner, as on a plain Git server, is named by its path. */
export function repositoryName(text: string): string {
  const address = addressOf(text);
  if (address !== undefined) return `${address.owner}/${address.name}`;
  return (URL.canParse(text) ? new URL(text).pathname.slice(1) : text).replace(GIT_SUFFIX, "");
}

/** Both forges ignore the case of names. */
export const isSameRepository = (a: string, b: string): boolean =>
  repositoryName(a).toLowerCase() === repositoryName(b).toLowerCase();

/** Keeps the first of the entries that have the same name. */
export const distinctRepositories = <T extends { readonly name: string }>(all: readonly T[]): T[] =>
  all.filter((each) => each === all.find(({ name }) => isSameRepository(name, each.name)));
