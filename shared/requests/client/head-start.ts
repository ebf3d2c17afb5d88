/** Collects a request's updates from before it is sent, so that whoever waits for it right away need not read its state. */
import type { RequestReport, RequestUpdate } from "../contract/requests.ts";
import type { RequestLink } from "./link.ts";

export type ReceivedUpdate = { readonly update: RequestUpdate; readonly from: string };

/** The reply to the send, and every announcement of a change since before that. */
export type KnownState = { readonly report: RequestReport; readonly updates: readonly ReceivedUpdate[] };

/** Returns the state at most once, and stops collecting. So start to listen yourself before you yield. */
export type TakeKnownState = () => KnownState | undefined;

export type HeadStart = {
  readonly sent: (report: RequestReport) => TakeKnownState;
  readonly stop: () => void;
};

const KEEP_MS = 1000;
const MAX_UPDATES = 8;

export function collectUpdates(link: RequestLink, id: string): HeadStart {
  let updates: ReceivedUpdate[] | undefined = [];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const stop = (): void => {
    updates = undefined;
    clearTimeout(timer);
    stopListening();
  };
  const stopListening = link.listen(id, (update, from) => {
    if (update.kind === "changed" && (updates?.push({ update, from }) ?? 0) > MAX_UPDATES) stop();
  });
  return {
    stop,
    sent: (report) => {
      timer = setTimeout(stop, KEEP_MS).unref();
      return () => {
        const known = updates && { report, updates };
        stop();
        return known;
      };
    },
  };
}
