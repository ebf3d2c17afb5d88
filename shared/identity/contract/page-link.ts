/** The link with which a web page signs in to a local space. Its secret is in the fragment, which no server receives. */
import { z } from "zod";

export const PAGE_LINK_PREFIX = "#cotal&";

const port = z.coerce.number().int().min(1).max(65_535);

/** It names ports and no hosts, so that a link from a stranger cannot connect the page to another machine. */
const PageSignIn = z.object({
  broker: port,
  exchange: port,
  space: z.string(),
  owner: z.string(),
  actor: z.string(),
  secret: z.string(),
});
export type PageSignIn = z.infer<typeof PageSignIn>;

export function formatPageLink(page: URL, signIn: PageSignIn): string {
  const fields = new URLSearchParams({ ...signIn, broker: String(signIn.broker), exchange: String(signIn.exchange) });
  return new URL(`${PAGE_LINK_PREFIX}${fields.toString()}`, page).href;
}

export function parsePageFragment(fragment: string): PageSignIn | undefined {
  if (!fragment.startsWith(PAGE_LINK_PREFIX)) return undefined;
  return PageSignIn.safeParse(Object.fromEntries(new URLSearchParams(fragment.slice(PAGE_LINK_PREFIX.length)))).data;
}
