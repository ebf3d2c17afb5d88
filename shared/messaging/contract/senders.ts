/**
 * Subject helpers for the traffic monitor. They work out from a subject alone which principal or role sent a message
 * from the front account to the store account.
 */
import { jsAck, jsApi, kvKeyOf } from "../../core/contract/broker-subjects.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { type Principal, parseDashForm, parseDotForm } from "../../core/contract/principals.ts";
import { parseSubject } from "../../core/contract/subjects.ts";
import { parseDataSubject } from "../../endpoints/contract/wire/data-subjects.ts";

/** The consumer that a pull or an acknowledgement addresses in `stream`. */
export function consumerOf(stream: string, subject: string): string | undefined {
  const prefix = [jsApi.next(stream, ""), jsAck.stream(stream).slice(0, -1)].find((start) => subject.startsWith(start));
  return prefix === undefined ? undefined : subject.slice(prefix.length).split(".", 1)[0];
}

/** The role whose queue a pull or an acknowledgement addresses. */
export function roleOf(space: string, subject: string): string | undefined {
  return /^svc_([\w-]+)$/.exec(consumerOf(spaceNames(space).task, subject) ?? "")?.[1];
}

/** Returns `undefined` for a subject that several principals may use, such as a role's queue. */
export function senderOf(space: string, subject: string): Principal | undefined {
  const { dm, dlv, bucket } = spaceNames(space);
  const inbox = consumerOf(dm, subject) ?? consumerOf(dlv, subject);
  // An inbox consumer is named `dm_<owner>-<actor>-<uid>` or, for copies of posts, `dlv_<owner>-<actor>-<uid>`.
  if (inbox !== undefined) return parseDashForm(inbox.slice(inbox.indexOf("_") + 1, inbox.lastIndexOf("-")));
  const address = parseDataSubject(subject);
  // An `epj` subject carries a submission to an endpoint, and names the caller.
  if (address?.category === "epj") return { owner: address.owner, actor: address.actor };
  return parseDotForm(parseSubject(subject)?.sender ?? kvKeyOf(bucket.presence, subject) ?? "");
}

/** A subject for detecting dropped replies. It reaches the store account like an ack, but addresses no consumer. */
export const routeProbeSubject = (space: string, id: string): string =>
  `${jsAck.of(spaceNames(space).dm, "route_probe").slice(0, -1)}${id}`;

/** The subjects that can pull from a role's queue. An acknowledgement can ask for the next message. */
export function rolePullSubjects(space: string): string[] {
  const { task } = spaceNames(space);
  return [jsApi.next(task, "*"), jsAck.stream(task)];
}

/** The queue group of the traffic monitor's subscriptions. */
export const MONITOR_QUEUE = "monitor";
