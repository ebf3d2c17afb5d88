/**
 * With these arguments, the `watch` read returns a cursor that changes after each step of any erasure in the space. A client that
 * holds copies then reads them again. They have the form of an event, because a new command would enlarge every member's JWT.
 */
import type { WatchArgs } from "../../endpoints/contract/records.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";

export const ERASURE_WATCH = { of: "events", endpoint: EndpointName.Delivery, event: "erasure" } as const;

export const isErasureWatch = (args: WatchArgs): boolean =>
  args.of === ERASURE_WATCH.of && args.endpoint === ERASURE_WATCH.endpoint && args.event === ERASURE_WATCH.event;
