/** Finds the inboxes that hold many copies of posts. A member's **backlog** is the copies that it has not acknowledged. */
import type { NatsConnection } from "@nats-io/transport-node";
import { subjectCounts } from "../../core/broker/streams/subject-counts.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { type Lifecycle, parseLifecycle } from "../rows.ts";
import { type InboxState, readInbox } from "./inbox-state.ts";

/** Doctor and the metrics report a larger backlog. */
export const LARGE_BACKLOG = 1000;

export type InboxCopies = {
  readonly member: Lifecycle;
  readonly subject: string;
  readonly inbox: InboxState;
  readonly stored: number;
  readonly backlog: number;
};

type Store = { readonly store: NatsConnection; readonly space: string };

/** Yields the inboxes with more than `count` stored copies. The others cost nothing, because the broker's index has the counts. */
export async function* inboxesLargerThan(context: Store, count: number): AsyncGenerator<InboxCopies> {
  const { dlvAll } = spaceSubjects(context.space);
  const { bySubject } = await subjectCounts(context.store, spaceNames(context.space).dlv, dlvAll);
  for (const [subject, stored] of bySubject) {
    if (stored <= count) return;
    const member = parseLifecycle(subject.slice(dlvAll.length - 1));
    const inbox = member && (await readInbox(context, member, "dlv"));
    if (member === undefined || inbox === undefined) continue;
    // A sleeping inbox has no counters. Its stored copies include the few handled ones that are kept.
    yield { member, subject, inbox, stored, backlog: inbox.isAsleep ? stored : inbox.pending + inbox.unacked };
  }
}
