/**
 * Subjects of the events that a contract declares: `epe.<endpoint>.<instanceId>.<epoch>.ev.<cluster>.<event>`. `epe`
 * marks all endpoint events, and `ev` the declared ones.
 */
import { ROOT, spaceToken } from "../../core/contract/subjects.ts";
import type { TraceContext } from "./wire/envelope.ts";
import { type Values, joinSubject, writeToken } from "./wire/forms.ts";
import { endpointToken } from "./wire/names.ts";
import { type EventTopic, eventTopic } from "./wire/topics.ts";
import { dataSubject } from "./wire/data-subjects.ts";

export function declaredEventTopic(urn: string, event: string): string {
  return eventTopic({ family: "ev", cluster: urn.replaceAll(".", "_"), event });
}

/** Matches declared events, optionally of one endpoint and name. It never matches a goal's progress. */
export function eventFilter(space: string, endpoint?: string, event?: string): string {
  const publisher = [endpoint === undefined ? "*" : endpointToken(endpoint), "*", "*"];
  const topic = event === undefined ? [">"] : ["*", writeToken("event", event)];
  return joinSubject([ROOT, spaceToken(space), "epe", ...publisher, "ev", ...topic]);
}

/** The subject and body of an event that the provisioner publishes in an instance's name. */
export function encodeEvent(
  space: string,
  { endpoint, instanceId, epoch }: Values<"endpoint" | "instanceId" | "epoch">,
  about: EventTopic,
  data: object,
  correlation?: TraceContext,
): [subject: string, body: string] {
  const topic = eventTopic(about);
  return [
    dataSubject(space, { category: "epe", endpoint, instanceId, epoch, topic }),
    JSON.stringify({ v: 1, topic, ts: Date.now(), data, correlation }),
  ];
}
