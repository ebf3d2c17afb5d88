/** Names a repository as `owner/name`. The host is left out, because people and managers may reach a forge by different names. */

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

/** `site` is the forge's web address, without a final slash. For SSH it is a guess. */
export type Address = { readonly site: string; readonly owner: string; readonly name: string; readonly isSsh: boolean };

/** Returns `undefined` for a remote that names no owner and repository on a server, such as a directory. */
export function addressOf(remote: string): Address | undefined {
  const text = remote.includes("://") ? remote : remote.replace(/^([^/:]+):\/?/, "ssh://$1/");
  if (!URL.canParse(text)) return undefined;
  const { protocol, origin, hostname, pathname } = new URL(text);
  const [, prefix, owner, name] = /^(.*)\/([\w.-]+)\/([\w.-]+?)(?:\.git)?\/*$/.exec(pathname) ?? [];
  if (owner === undefined || name === undefined || !/^(?:https?|ssh):$/.test(protocol)) return undefined;
  const isSsh = protocol === "ssh:";
  const site = isSsh ? `https://${hostname.toLowerCase()}` : `${origin}${prefix}`;
  return { site: site.replace(/^https?:\/\/(?:ssh\.|www\.)?github\.com$/, "https://github.com"), owner, name, isSsh };
}
