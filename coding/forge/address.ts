/** Finds the forge behind a Git remote's URL. */
import type { ForgeKind } from "../contract/forge.ts";
import { ForgeError, send } from "./http.ts";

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
