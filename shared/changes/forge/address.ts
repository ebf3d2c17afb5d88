/** Finds the forge behind a Git remote's URL. */
import type { ForgeKind } from "../contract/forge.ts";
import { ForgeError, send } from "./http.ts";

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

export const withoutCredential = (remote: string): string => remote.replace(/^(https?:\/\/)[^/]*@/i, "$1");

export const isGitHubCloud = (site: string): boolean => /^https:\/\/(?:github|[\w-]+\.ghe)\.com$/.test(site);

export function apiUrl(site: string, kind: ForgeKind): string {
  return isGitHubCloud(site) ? site.replace("//", "//api.") : `${site}/api/${kind === "gitea" ? "v1" : "v3"}`;
}

/** Asks the server what it is, without a credential. Throws if it cannot say now. */
export async function detectForge(site: string, signal: AbortSignal, ca?: string): Promise<ForgeKind | undefined> {
  if (isGitHubCloud(site)) return "github";
  const get = async (url: string): ReturnType<typeof send> => {
    const reply = await send(new URL(url), { signal }, ca);
    if (reply.status >= 500 || reply.status === 429) throw new ForgeError(503, `${site} answered with ${reply.status}`);
    return reply;
  };
  const { text } = await get(`${apiUrl(site, "gitea")}/version`);
  if (/^\{"(?:version":|message":"Only signed in user)/.test(text)) return "gitea";
  return (await get(`${apiUrl(site, "github")}/meta`)).headers.has("x-github-request-id") ? "github" : undefined;
}
