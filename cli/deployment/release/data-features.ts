/**
 * Finds the stored data that an earlier release of the same format would refuse or misread.
 *
 * The Dockerfile's label `cotal-data-features` lists the keys of `DATA_FEATURES`. A feature prevents a rollback only
 * while it is in use, and only to a release whose label lacks it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { substituteActor } from "../../../shared/agents/contract/substitute-actor.ts";
import { parsePersonaDraft } from "../../../shared/agents/files/persona-file.ts";
import { NameRow } from "../../../shared/agents/rows.ts";
import { currentRows } from "../../../shared/backup/stored-rows.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { type BucketKey, spaceNames } from "../../../shared/core/contract/names.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { RequestRow } from "../../../shared/messaging/server/request-rows.ts";
import { CallerPolicyRow, isPassedOn } from "../../../shared/user-services/rows.ts";
import { ProgramRow, RunRow, ScheduleRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";

/** Yields the rows that match a filter and have the shape. */
export type ReadRows = <Row>(bucket: BucketKey, filter: string, shape: z.ZodType<Row>) => AsyncIterable<Row>;

export const rowReader = (nc: NatsConnection, space: string): ReadRows =>
  async function* read(bucket, filter, shape) {
    for await (const { data } of currentRows(nc, spaceNames(space).bucket[bucket], filter)) {
      const row = shape.safeParse(parseJson(data));
      if (row.success) yield row.data;
    }
  };

/** Version 0.6.0 counts Cotal's built-in files towards this limit. */
const EARLIER_SOURCE_BYTES = 256 * 1024;
const isLarge = ({ source }: ProgramRow): boolean => Buffer.byteLength(source) > EARLIER_SOURCE_BYTES;

/** The unfinished runs and the schedules whose program has a problem. */
async function* programsWith(
  read: ReadRows,
  hasProblem: (program: ProgramRow) => boolean,
  problem: string,
): AsyncGenerator<string> {
  for await (const { runId, programHash, end } of read("workflow", workflowKey.states, RunRow)) {
    if (end !== undefined) continue;
    for await (const program of read("workflow", workflowKey.program(runId, programHash), ProgramRow))
      if (hasProblem(program)) yield `The run ${runId} ${problem}. Let it finish, or cancel it.`;
  }
  for await (const { schedule, program } of read("workflow", workflowKey.schedulesOf("*"), ScheduleRow))
    if (hasProblem(program)) yield `The schedule ${schedule} ${problem}. Delete it.`;
}

const largePrograms = (read: ReadRows): AsyncIterable<string> =>
  programsWith(read, isLarge, "has more than 256 KiB of source, which that release cannot load");

/** A mention in a comment or a string counts too. */
const mentionsRequest = ({ source }: ProgramRow): boolean => /\bcotal(?:\s|\/\/\|)*\.\s*request\b/.test(source);

async function* requests(read: ReadRows): AsyncGenerator<string> {
  for await (const { id, sender, end, expiresAt } of read("records", recordFilter("request"), RequestRow)) {
    if (end !== undefined || expiresAt <= Date.now()) continue;
    yield `The request ${id} of ${sender.owner}.${sender.actor} is open, and that release cannot complete it. Wait for its answer, or cancel it.`;
  }
  yield* programsWith(read, mentionsRequest, "mentions the step request, which that release lacks");
}

async function* substituteActors(read: ReadRows): AsyncGenerator<string> {
  for await (const row of read("records", recordFilter("epname"), NameRow)) {
    const actor = substituteActor(row);
    if (row.state === "released" || actor === undefined) continue;
    for await (const _head of read("records", ledgerKey.head({ owner: row.owner, actor }), z.unknown()))
      yield `The agent ${row.name} moved while a broker was missing, and that release does not know its actor. Let its task finish.`;
  }
}

async function* keptServiceAccess(read: ReadRows): AsyncGenerator<string> {
  for await (const { grantee, grants } of read("records", recordFilter("servicepolicy"), CallerPolicyRow)) {
    // An assumed choice is the upgrade's own, so going back only undoes it.
    const kept = grants.filter((grant) => !isPassedOn(grant) && grant.isAssumed !== true);
    for (const endpoint of new Set(kept.map((grant) => grant.endpoint)))
      yield `That release would pass the access of ${grantee.owner}.${grantee.actor} to ${endpoint} on to its runs and agents. Remove the access, or allow that.`;
  }
}

const StoredPersonas = z.object({ personas: z.array(z.object({ name: z.string(), text: z.string() })) });

/** Returns a sentence if the persona keeps its conversations apart, as that of an A2A agent also does. */
export function personaFeaturesIn(text: string, name: string): string[] {
  try {
    const { agent, conversations } = parsePersonaDraft(text, name).yaml.fields;
    if (agent === "a2a")
      return [`The persona ${name} has agent: a2a, which that release lacks. Remove it, and stop its agents.`];
    if (conversations !== "per-thread") return [];
  } catch {
    // This release cannot start it either.
    return [];
  }
  return [`The persona ${name} sets conversations, which that release ignores. Remove the field, and stop its agents.`];
}

async function* storedConversations(read: ReadRows): AsyncGenerator<string> {
  for await (const { personas } of read("records", recordFilter("personas"), StoredPersonas))
    yield* personas.flatMap(({ name, text }) => personaFeaturesIn(text, name));
}

/** Each yields a sentence for every use, with what to do about it. */
export const DATA_FEATURES: Readonly<Record<string, (read: ReadRows) => AsyncIterable<string>>> = {
  conversations: storedConversations,
  "large-programs": largePrograms,
  "no-pass-on": keptServiceAccess,
  requests,
  "substitute-actors": substituteActors,
};
