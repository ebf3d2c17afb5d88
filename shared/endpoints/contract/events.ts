/**
 * Subjects of the events that a contract declares: `epe.<endpoint>.<instanceId>.<epoch>.ev.<cluster>.<event>`. `epe`
 * marks all endpoint events, and `ev` the declared ones.
 */
import { ROOT, spaceToken } from "../../core/contract/subjects.ts";
import { joinSubject, writeToken } from "./wire/forms.ts";
import { endpointToken } from "./wire/names.ts";
import { eventTopic } from "./wire/topics.ts";

export function declaredEventTopic(urn: string, event: string): string {
  return eventTopic({ family: "ev", cluster: urn.replaceAll(".", "_"), event });
}

/** Matches declared events, optionally of one endpoint and name. It never matches a goal's progress. */
export function eventFilter(space: string, endpoint?: string, event?: string): string {
  const publisher = [endpoint === undefined ? "*" : endpointToken(endpoint), "*", "*"];
  const topic = event === undefined ? [">"] : ["*", writeToken("event", event)];
  return joinSubject([ROOT, spaceToken(space), "epe", ...publisher, "ev", ...topic]);
}
