import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { requestBearer } from "../../identity/client/exchange.ts";
import type { BearerCredentials } from "../../identity/client/identity.ts";
import { parsePageFragment } from "../../identity/contract/page-link.ts";

// The source is compiled without the DOM's types.
declare const location: { readonly hash: string; readonly href: string };
declare const history: { readonly state: unknown; replaceState: (state: unknown, title: string, url: string) => void };
declare const localStorage: { getItem: (key: string) => string | null; setItem: (key: string, value: string) => void };

const STORAGE_KEY = "cotal-local-space";

/**
 * Returns the options with which a page connects to a space on this machine. The page must have been opened once with the
 * link from `cotal actor secret NAME --page URL`. This moves the link's secret from the address bar to local storage.
 * @example const session = await connect(localSpace());
 */
export function localSpace(): { readonly servers: string[]; readonly credentials: BearerCredentials } {
  if (parsePageFragment(location.hash) !== undefined) {
    localStorage.setItem(STORAGE_KEY, location.hash);
    history.replaceState(history.state, "", location.href.slice(0, -location.hash.length));
  }
  const signIn = parsePageFragment(localStorage.getItem(STORAGE_KEY) ?? "");
  if (signIn === undefined) {
    const next = "open the link that this prints: cotal actor secret NAME --page URL";
    throw notExecuted(ErrorCode.Unauthenticated, "this page is not signed in to a local space", next);
  }
  const { broker, exchange, ...request } = signIn;
  const { space, actor } = request;
  const url = `http://127.0.0.1:${exchange}/${space}`;
  return {
    servers: [`ws://127.0.0.1:${broker}`],
    credentials: { kind: "bearer", space, actor, fetch: (signal) => requestBearer({ url }, request, signal) },
  };
}
