/**
 * When a role request is taken, the delivery service notifies its sender by direct message (§8.1). This file sets
 * `notice` on those messages, and not on imitations from other senders.
 *
 * Invariants
 * 1. A notice must come from the delivery principal in the space's settings. Any of its processes may send it.
 * 2. If the settings cannot be read, the message is delivered as an ordinary direct message.
 * 3. The check never delays other messages.
 */
import { AnycastNotice } from "../../contract/anycast.ts";
import type { InboxItem, Notice } from "../inbox/item.ts";

/** Reads the principal of each service. Omitted if the space has no services. */
type ReadDaemonPrincipals = () => Promise<Readonly<Record<string, string>>>;

export type NoticeVerifier = { readonly verify: (item: InboxItem, deliver: (item: InboxItem) => void) => void };

const DELIVERY_ACTOR = "delivery";

export function createNoticeVerifier(daemons: ReadDaemonPrincipals | undefined): NoticeVerifier {
  let cached: Promise<string | undefined> | undefined;
  const deliveryPrincipal = (read: ReadDaemonPrincipals): Promise<string | undefined> =>
    (cached ??= read().then(
      (principals) => principals[DELIVERY_ACTOR],
      () => {
        // Retry for the next notice.
        cached = undefined;
        return undefined;
      },
    ));
  return {
    verify: (item, deliver) => {
      const notice = item.kind === "dm" ? noticeIn(item) : undefined;
      if (notice === undefined || daemons === undefined) return deliver(item);
      void deliveryPrincipal(daemons).then((id) =>
        deliver(item.from.id === id ? Object.assign(item, { kind: "dm", notice } as const) : item),
      );
    },
  };
}

/** Filters on the sender's actor name first, so that ordinary messages need no lookup. */
function noticeIn({ from, parts }: InboxItem): Notice | undefined {
  if (!from.id.endsWith(`.${DELIVERY_ACTOR}`)) return undefined;
  for (const part of parts) {
    const notice = part.kind === "data" && "data" in part ? AnycastNotice.safeParse(part.data).data : undefined;
    if (notice !== undefined) return notice.cotalAnycastNotice;
  }
  return undefined;
}
