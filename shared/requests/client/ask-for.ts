/** Implements `ask` of a request that `session.onRequest` handles. */
import type { Session } from "../../sdk/session/types.ts";
import type { InboxItem } from "../../messaging/client/inbox/item.ts";
import { createChildKeys } from "./child-keys.ts";
import type { RequestInProgress } from "./types.ts";
import { termsOf } from "./work.ts";

/** Called with 1 when a handler starts to wait for its peers, and with -1 when it continues. */
export type CountWaiting = (change: 1 | -1) => void;

export function askFor(session: Session, item: InboxItem, countWaiting: CountWaiting): RequestInProgress["ask"] {
  // A plain message has no row that its children could be linked to.
  const parent = termsOf(item) === undefined ? undefined : item;
  const keyOf = createChildKeys(item.id);
  let open = 0;
  return async (to, content, options = {}) => {
    const idempotencyKey = options.idempotencyKey ?? (parent && keyOf(to, content, options));
    open += 1;
    if (open === 1) countWaiting(1);
    try {
      const child = await session.request(to, content, { ...options, parent, idempotencyKey });
      return await child.result();
    } finally {
      open -= 1;
      if (open === 0) countWaiting(-1);
    }
  };
}
