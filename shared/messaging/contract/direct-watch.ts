/**
 * With these arguments, the `watch` read waits for a direct message to the caller, without touching its inbox. The
 * reply has only a cursor. They have the form of an event, because a new command would enlarge every member's JWT.
 */
import type { WatchArgs } from "../../endpoints/contract/records.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";

export const DIRECT_WATCH = { of: "events", endpoint: EndpointName.Delivery, event: "direct-message" } as const;

/** The same, but the reply also lists the requests that the new messages reply to, in `repliedTo`. */
export const REPLY_WATCH = { ...DIRECT_WATCH, event: "reply" } as const;

export const isReplyWatch = (args: WatchArgs): boolean =>
  args.of === REPLY_WATCH.of && args.endpoint === REPLY_WATCH.endpoint && args.event === REPLY_WATCH.event;

export const isDirectWatch = (args: WatchArgs): boolean =>
  args.of === DIRECT_WATCH.of && args.endpoint === DIRECT_WATCH.endpoint && args.event === DIRECT_WATCH.event;
