/**
 * Finds out whether an unread message refers to a file. One check serves one sweep, and reads each inbox or queue at most once.
 *
 * Invariant: an inbox's position is read before its messages. A message that is handled meanwhile only keeps its file longer.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { consumerNames } from "../../../shared/core/broker/consumers/list.ts";
import { directPage, entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Caller, dotForm, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { StoredFile } from "../../../shared/messaging/contract/file-store.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { inboxesLargerThan } from "../../../shared/messaging/server/backlogs.ts";
import { type InboxState, inboxOwnerOf, readInbox, settledSeq } from "../../../shared/messaging/server/inbox-state.ts";
import { requestIdOf } from "../../../shared/requests/contract/requests.ts";
import { filesIn } from "../../../shared/requests/contract/status.ts";
import { type Lookup, lookupKey } from "../requests/lookup/lookup.ts";

type Deps = { readonly store: NatsConnection; readonly space: string; readonly messages: Lookup["messages"] };

const PAGE = 1000;

export function createUnreadCheck(deps: Deps): (file: StoredFile) => Promise<boolean> {
  const queues = new Map<string, Promise<Set<string>>>();
  let copies: Promise<Set<string>> | undefined;
  let openInboxes: Promise<Caller[]> | undefined;

  /** An open space does not record which inbox a file is for. */
  const recipientsOf = async (address: string, uid: string | undefined): Promise<Caller[]> => {
    const principal = parseDotForm(address);
    if (principal !== undefined && uid !== undefined) return [{ principal, uid }];
    return (await (openInboxes ??= listInboxes(deps))).filter((owner) => dotForm(owner.principal) === address);
  };

  return async ({ to, toUid, digest }) => {
    switch (to.kind) {
      case "dm":
        for (const owner of await recipientsOf(to.to, toUid)) if (await isInInbox(deps, owner, digest)) return true;
        return false;
      case "ask": {
        const queued = queues.get(to.role) ?? filesInQueue(deps, to.role);
        queues.set(to.role, queued);
        return (await queued).has(keyOf(to.role, digest));
      }
      case "chat":
        return (await (copies ??= filesInUnreadCopies(deps))).has(keyOf(to.channel, digest));
    }
  };
}

/** `target` is a channel or a role. */
const keyOf = (target: string, digest: string): string => `${target} ${digest}`;

function keysIn(subject: string, data: Uint8Array): string[] {
  const read = readDelivery(subject, data);
  return read.ok ? filesIn(read.delivery.message.parts).map(({ digest }) => keyOf(read.delivery.target, digest)) : [];
}

async function listInboxes({ store, space }: Deps): Promise<Caller[]> {
  const owners: Caller[] = [];
  for await (const name of consumerNames(store, spaceNames(space).dm)) {
    const owner = inboxOwnerOf(name);
    if (owner !== undefined) owners.push(owner);
  }
  return owners;
}

async function isInInbox(deps: Deps, owner: Caller, digest: string): Promise<boolean> {
  const inbox = await readInbox(deps, owner, "dm");
  if (inbox === undefined) return false;
  const search = { fromSeq: Math.max(settledSeq(inbox) + 1, inbox.startSeq), isNewestFirst: true };
  for await (const { value } of deps.messages.find([lookupKey.file(owner.principal, digest)], search)) {
    // A caller such as the A2A server gets its answers as results, and would otherwise keep their files for ever.
    const isReadAsResult = requestIdOf(value.message.replyTo) !== undefined && !hasBeenRead(inbox);
    if (value.target === dotForm(owner.principal) && !isReadAsResult) return true;
  }
  return false;
}

const hasBeenRead = ({ deliveries, deliveredAt }: InboxState): boolean => deliveries > 0 || deliveredAt !== undefined;

/** A role's queue holds only the requests that nobody has acknowledged. */
async function filesInQueue({ store, space }: Deps, role: string): Promise<Set<string>> {
  const keys = new Set<string>();
  const position = { stream: spaceNames(space).task, filter: spaceSubjects(space).svcTo(role), after: 0 };
  for await (const { subject, data } of entriesAfter(store, position))
    for (const key of keysIn(subject, data)) keys.add(key);
  return keys;
}

async function filesInUnreadCopies(deps: Deps): Promise<Set<string>> {
  const keys = new Set<string>();
  const { dlv } = spaceNames(deps.space);
  for await (const { subject: filter, inbox, backlog } of inboxesLargerThan(deps, 0)) {
    let fromSeq = backlog === 0 ? undefined : settledSeq(inbox) + 1;
    while (fromSeq !== undefined) {
      const page = await directPage(deps.store, dlv, { filter, fromSeq, batch: PAGE });
      for (const { headers, data } of page.messages)
        for (const key of keysIn(headers?.get(Header.SourceSubject) ?? "", data)) keys.add(key);
      fromSeq = page.nextSeq;
    }
  }
  return keys;
}
