/** Follows one of the user's requests: its state, and its answer as it is written. */
import { repeat } from "../../../shared/core/async/retry.ts";
import type { RequestStatus } from "../../../shared/requests/contract/status.ts";
import { isOpenState } from "../../../shared/requests/contract/requests.ts";
import type { Login } from "../logins.ts";
import type { SourceContext } from "./context.ts";
import type { Reading, Source } from "./watcher.ts";

/** `draft` is all of the unfinished answer, so a new attempt replaces the text of an earlier one. */
export type RequestView = { readonly status: RequestStatus; readonly draft: string };

const GAP_MS = 150;
/** The stream does not report that an agent has started, until it writes. */
const POLL_MS = 2000;

const draftsByLogin = new WeakMap<Login, Map<string, string>>();

/** The drafts of the requests that the login's pages are following, by request id. */
export function draftsOf(login: Login): Map<string, string> {
  const drafts = draftsByLogin.get(login) ?? new Map<string, string>();
  draftsByLogin.set(login, drafts);
  return drafts;
}

export function requestSource({ login, onEvent, signal }: SourceContext, id: string): Source {
  const request = () => login.session.requests.get(id);
  const drafts = draftsOf(login);
  signal.addEventListener("abort", () => drafts.delete(id));
  // The reads below report an error that lasts.
  void repeat({ delay: POLL_MS, signal, onError: () => undefined }, async () => {
    for await (const { text } of request().stream({ signal })) {
      if (signal.aborted) break;
      drafts.set(id, text);
      onEvent();
    }
    onEvent();
    return "done";
  });

  let isOpen = true;
  const read = async (): Promise<Reading> => {
    const view: RequestView = { status: await request().status(), draft: drafts.get(id) ?? "" };
    isOpen = isOpenState(view.status.state);
    return { version: view, payload: view };
  };
  return { read, everyMs: () => (isOpen ? POLL_MS : Infinity), gapMs: GAP_MS };
}
