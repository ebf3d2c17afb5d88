/**
 * Releases 0.7.0 to 0.9.0 store the notification types that 0.6.0 lacks in fields of their own. A CLI of 0.9.0 still writes
 * that form beside an upgraded notifier, and users copy these files after a restore, so they are converted when they are read.
 */
import { isObject } from "../../../shared/core/contract/json.ts";

/** For a webhook's settings. */
export function withAddedEvents(stored: unknown): unknown {
  if (!isObject(stored)) return stored;
  const { events, addedEvents } = stored;
  return Array.isArray(events) && Array.isArray(addedEvents)
    ? { ...stored, events: events.concat(addedEvents) }
    : stored;
}

/** For a queued notification. */
export function withAddedType(stored: unknown): unknown {
  if (!isObject(stored)) return stored;
  const { event, addedType } = stored;
  return isObject(event) && addedType !== undefined ? { ...stored, event: { ...event, type: addedType } } : stored;
}
