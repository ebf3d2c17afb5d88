/**
 * Mediated reads. Clients have no access to the store account, so the delivery service reads on their behalf.
 *
 * Invariants
 * 1. Every page of a channel read first fetches the caller's read list from the leader (`read-list.ts`).
 * 2. A reply is one message, limited in rows and bytes, with a cursor for the rest.
 * 3. Reads leave no state in the broker, so any process can serve the next page or a retry.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { READS_CLUSTER } from "../../../shared/spaces/contract/reads.ts";
import { type HandlerTable, type Handlers, handlersOf } from "../../../shared/endpoints/server/serve.ts";
import { registryPage } from "../../../shared/endpoints/server/registry.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import { artifacts } from "./artifacts.ts";
import { channels, frontier } from "./channels.ts";
import type { Mediator } from "./dependencies.ts";
import { createDirectory } from "./directory.ts";
import { goal, goals } from "./goals.ts";
import { dmHistory, history, ownDms } from "./history.ts";
import { type AclReader, openAcl } from "./read-list.ts";
import { recipients } from "./recipients.ts";
import { SNAPSHOT_BYTES, maxReplyBytes } from "./reply-limits.ts";
import { watch } from "./watch.ts";
import type { z } from "zod";
import type {
  RecordsAnswer,
  RecordsArgs,
  RosterAnswer,
  RosterArgs,
} from "../../../shared/messaging/contract/reads-shapes.ts";
import { snapshot } from "./snapshot.ts";
import { Person } from "../../../shared/identity/rows/people.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";

export const createMediator = (space: string, store: NatsConnection, acl: AclReader): Mediator => ({
  space,
  names: spaceNames(space),
  subjects: spaceSubjects(space),
  store,
  acl,
  isOpen: acl === openAcl,
});

type ReadHandlers = Handlers<typeof READS_CLUSTER>;

export function readHandlers(mediator: Mediator, scope: Pick<SpaceScope, "onStop">): HandlerTable {
  const stopping = stopSignal(scope);
  const directory = createDirectory(mediator);
  // This annotation fails to compile unless the grants and the contract list the same reads.
  const handlers: ReadHandlers = {
    channels: (args, { caller }) => channels(mediator, caller, args),
    roster: (args) => roster(mediator, args),
    frontier: (args, { caller }) => frontier(mediator, caller, args),
    history: (args, { caller }) => history(mediator, caller, args),
    "dm-history": (args) => dmHistory(mediator, args),
    "own-dms": (args, { caller }) => ownDms(mediator, caller, args),
    artifacts: (args) => artifacts(mediator, args),
    endpoints: ({ cursor, instancesOf }) =>
      registryPage(mediator, cursor, maxReplyBytes(mediator, SNAPSHOT_BYTES), instancesOf),
    goal: (args, { caller }) => goal(mediator, caller, args),
    goals: (args, { caller }) => goals(mediator, caller, args),
    records: (args) => records(mediator, args),
    watch: (args, { caller }) => watch(mediator, caller, args, stopping),
    recipients: (args, { caller }) => recipients({ ...mediator, directory }, caller, args),
  };
  return handlersOf(READS_CLUSTER, handlers);
}

const RECORDS_PAGE = 500;

/**
 * The `records` read: lists one kind of row (a key prefix) from the records bucket. Its input schema, `RecordsArgs`,
 * accepts only the kinds that every client may read.
 */
async function records(
  mediator: Mediator,
  { kind, cursor }: z.infer<typeof RecordsArgs>,
): Promise<z.infer<typeof RecordsAnswer>> {
  const { rows, ...next } = await snapshot(mediator, "records", { filter: `${kind}.>`, limit: RECORDS_PAGE, cursor });
  return { records: [...rows], ...next };
}

const ROSTER_PAGE = 500;

/** The `roster` read (§6): pages of raw presence records, which the client validates. */
async function roster(
  mediator: Mediator,
  { limit = ROSTER_PAGE, cursor, people }: z.infer<typeof RosterArgs>,
): Promise<z.infer<typeof RosterAnswer>> {
  if (people === true) {
    const { rows, ...next } = await snapshot(mediator, "records", { filter: recordFilter("person"), limit, cursor });
    return { records: [], people: rows.map(({ value }) => Person.parse(value)), ...next };
  }
  const page = await snapshot(mediator, "presence", { limit, cursor });
  const records = page.rows.map(({ key, value }) => ({ key, value }));
  return { records, ...(page.cursor === undefined ? {} : { cursor: page.cursor }) };
}
