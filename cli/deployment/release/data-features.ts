/**
 * Finds the stored data that an earlier release of the same format would refuse or misread.
 *
 * The Dockerfile's label `cotal-data-features` lists the keys of `DATA_FEATURES`. A feature prevents a rollback only
 * while it is in use, and only to a release whose label lacks it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import type { SpaceLocation } from "../../../launcher/stack/notifier.ts";
import { ALL_PUBLICATIONS, PublicationRow } from "../../../shared/a2a/rows.ts";
import { substituteActor } from "../../../shared/agents/contract/substitute-actor.ts";
import { parsePersonaDraft } from "../../../shared/agents/files/persona-file.ts";
import { NameRow } from "../../../shared/agents/rows.ts";
import { currentRows } from "../../../shared/backup/stored-rows.ts";
import { kvKeyOf } from "../../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { type BucketKey, spaceNames } from "../../../shared/core/contract/names.ts";
import { parseRecordKey, recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import {
  INBOX_SETTING_KEY,
  InboxRow,
  InboxSetting,
  SavedPosition,
  consumerOfKey,
  inboxKey,
  isIdle,
} from "../../../shared/identity/rows/inboxes.ts";
import { AuthorityRow, authorityKey } from "../../../shared/identity/rows/authorities.ts";
import { endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { ObligationRow } from "../../../shared/identity/rows/obligations.ts";
import { poolOfRoute } from "../../../shared/pools/contract/subjects.ts";
import { A2aTaskRow, RequestRow, RoleLimitsRow } from "../../../shared/requests/rows.ts";
import { CallerPolicyRow, IntentsRow, isPassedOn } from "../../../shared/user-services/rows.ts";
import { ProgramRow, RunRow, ScheduleRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import { readPublicationFiles } from "../../a2a/publication-files.ts";
import { readTriggers } from "../../webhooks/triggers/store.ts";

/** Yields the rows that match a filter and have the shape, each with its key. */
type ReadRows = <Row extends object>(
  bucket: BucketKey,
  filter: string,
  shape: z.ZodType<Row>,
) => AsyncIterable<Row & { readonly rowKey: string }>;

/** A space's rows, and the place of its triggers and publications. */
type SpaceData = { readonly read: ReadRows; readonly files: SpaceLocation };

export const rowReader = (nc: NatsConnection, space: string): ReadRows =>
  async function* read(bucket, filter, shape) {
    const name = spaceNames(space).bucket[bucket];
    for await (const { subject, data } of currentRows(nc, name, filter)) {
      const row = shape.safeParse(parseJson(data));
      if (row.success) yield { ...row.data, rowKey: kvKeyOf(name, subject) ?? "" };
    }
  };

/** Version 0.6.0 counts Cotal's built-in files towards this limit. */
const EARLIER_SOURCE_BYTES = 256 * 1024;
const isLarge = (source: string): boolean => Buffer.byteLength(source) > EARLIER_SOURCE_BYTES;

/** The unfinished runs, the schedules and the triggers whose program has a problem. */
async function* programsWith(
  { read, files }: SpaceData,
  hasProblem: (source: string) => boolean,
  problem: string,
): AsyncGenerator<string> {
  for await (const { runId, programHash, end } of read("workflow", workflowKey.states, RunRow)) {
    if (end !== undefined) continue;
    for await (const program of read("workflow", workflowKey.program(runId, programHash), ProgramRow))
      if (hasProblem(program.source)) yield `The run ${runId} ${problem}. Let it finish, or cancel it.`;
  }
  for await (const { schedule, program } of read("workflow", workflowKey.schedulesOf("*"), ScheduleRow))
    if (hasProblem(program.source)) yield `The schedule ${schedule} ${problem}. Delete it.`;
  for (const { name, start } of readTriggers(files))
    if (hasProblem(start.source)) yield `The trigger ${name} ${problem}. Delete it.`;
}

const largePrograms = (data: SpaceData): AsyncIterable<string> =>
  programsWith(data, isLarge, "has more than 256 KiB of source, which that release cannot load");

async function* requests(data: SpaceData): AsyncGenerator<string> {
  for await (const { id, sender, end, expiresAt } of data.read("records", recordFilter("request"), RequestRow)) {
    if (end !== undefined || expiresAt <= Date.now()) continue;
    yield `The request ${id} of ${sender.owner}.${sender.actor} is open, and that release cannot complete it. Wait for its answer, or cancel it.`;
  }
  yield* programsWith(data, mentionsRequest, "mentions the step request, which that release lacks");
}

/** Whether a workflow uses `cotal.request`. A mention in a comment or a string counts too. */
const mentionsRequest = (source: string): boolean => /\bcotal(?:\s|\/\/\|)*\.\s*request\b/.test(source);

const mentionsCountUsage = (source: string): boolean => mentionsRequest(source) && /\bcountUsage\b/.test(source);

const countedRequests = (data: SpaceData): AsyncIterable<string> =>
  programsWith(data, mentionsCountUsage, "mentions the option countUsage, which that release lacks");

const mentionsJsonSchema = (source: string): boolean => /\bjsonSchema\b/.test(source);

async function* jsonSchemas(data: SpaceData): AsyncGenerator<string> {
  for await (const row of data.read("records", recordFilter("request"), RequestRow)) {
    if (row.jsonSchema === undefined || row.end !== undefined || row.expiresAt <= Date.now()) continue;
    yield `The request ${row.id} of ${row.sender.owner}.${row.sender.actor} is open and has a JSON Schema, so that release would fail it. Wait for its answer, or cancel it.`;
  }
  yield* programsWith(data, mentionsJsonSchema, "mentions the option jsonSchema, which that release lacks");
}

/** A task's row records its end only once a caller asks, so its run decides. `requests` finds the other open tasks. */
async function* publishedOverA2a({ read, files }: SpaceData): AsyncGenerator<string> {
  for (const { name } of readPublicationFiles(files))
    yield `${name} is published over A2A, which that release cannot serve. Remove it with cotal agent unpublish.`;
  const unfinished = new Set<string>();
  for await (const { runId, end } of read("workflow", workflowKey.states, RunRow))
    if (end === undefined) unfinished.add(runId);
  for await (const { task } of read("records", recordFilter("a2atask"), A2aTaskRow)) {
    if ("runId" in task.work && unfinished.has(task.work.runId))
      yield `The run ${task.work.runId} is an A2A task of ${task.publication}, which its caller could no longer reach. Let it finish, or cancel it.`;
  }
}

async function* storedPublications({ read }: SpaceData): AsyncGenerator<string> {
  for await (const { name, publication } of read("records", ALL_PUBLICATIONS, PublicationRow)) {
    if (publication === undefined) continue;
    yield `${name} is published in the space, which that release cannot serve. Remove it with cotal agent unpublish. Version 0.7.0 serves it if you then publish it with --local.`;
  }
}

async function* mcpPublications({ read }: SpaceData): AsyncGenerator<string> {
  for await (const { name, publication } of read("records", ALL_PUBLICATIONS, PublicationRow)) {
    if (publication?.mcp !== true) continue;
    yield `${name} is published over MCP, which that release cannot serve. Publish it again without --mcp, or remove mcp from its team file.`;
  }
}

async function* roleLimits({ read }: SpaceData): AsyncGenerator<string> {
  for await (const { role, perCaller } of read("records", recordFilter("rolelimits"), RoleLimitsRow)) {
    if (perCaller === undefined) continue;
    yield `The role ${role} has limits for each caller, which that release would ignore. Remove them with cotal task limits ${role} --remove.`;
  }
}

async function* targetedPoolItems({ read }: SpaceData): AsyncGenerator<string> {
  const counts = new Map<string, number>();
  for await (const row of read("records", recordFilter("oblig"), ObligationRow)) {
    const pool = row.decision === "epf" && row.state === "accepted" ? poolOfRoute(row.route) : undefined;
    if (pool === undefined) continue;
    const name = `${parseRecordKey(row.rowKey)?.values.endpoint} ${pool}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  for (const [name, count] of counts)
    yield `The pool ${name} has unfinished items with a target (${count}), which that release would lease without it, even after the target is retired. Let them finish, or cancel them, and submit no more.`;
}

async function* substituteActors({ read }: SpaceData): AsyncGenerator<string> {
  for await (const row of read("records", recordFilter("epname"), NameRow)) {
    const actor = substituteActor(row);
    if (row.state === "released" || actor === undefined) continue;
    for await (const _head of read("records", ledgerKey.head({ owner: row.owner, actor }), z.object({})))
      yield `The agent ${row.name} moved while a broker was missing, and that release does not know its actor. Let its task finish.`;
  }
}

async function* keptServiceAccess({ read }: SpaceData): AsyncGenerator<string> {
  for await (const { grantee, grants } of read("records", recordFilter("servicepolicy"), CallerPolicyRow)) {
    // An assumed choice is the upgrade's own, so going back only undoes it.
    const kept = grants.filter((grant) => !isPassedOn(grant) && grant.isAssumed !== true);
    for (const endpoint of new Set(kept.map((grant) => grant.endpoint)))
      yield `That release would pass the access of ${grantee.owner}.${grantee.actor} to ${endpoint} on to its runs and agents. Remove the access, or allow that.`;
  }
}

async function* unattendedServices({ read }: SpaceData): AsyncGenerator<string> {
  for await (const { registration } of read("records", recordFilter("svcint"), IntentsRow)) {
    if (registration?.isActivated !== true) continue;
    const { endpoint, name, instanceId, processEpoch } = registration.witness;
    // A later epoch belongs to a process that has registered over NATS.
    const inUse = z.object({ epoch: z.literal(processEpoch) });
    for await (const { state } of read("records", authorityKey(instanceId), AuthorityRow)) {
      if (state !== "active") continue;
      for await (const _status of read("records", endpointKey.status(endpoint, instanceId), inUse))
        yield `The unattended service ${endpoint} (${name}) would stop within a minute, because that release cannot renew its tokens. Services that sign in as an actor keep running. Revoke it, or add --force to keep its approval.`;
    }
  }
}

async function* inboxesWithOneReplica({ read }: SpaceData): AsyncGenerator<string> {
  for await (const { replicas } of read("records", INBOX_SETTING_KEY, InboxSetting)) {
    if (replicas === 3) continue;
    yield "Inboxes have one replica, and that release would not recreate those of a lost broker. Run cotal space inboxes --replicas 3, and wait until they have changed.";
    return;
  }
  const count = await countAwakeSingles(read);
  if (count > 0)
    yield `Consumers of inboxes that are awake still have one replica (${count}), and that release would not recreate those of a lost broker. Wait for them to change, which they do while every broker is up.`;
}

/** That release deletes the consumers of a sleeping inbox itself, so those do not count. */
async function countAwakeSingles(read: ReadRows): Promise<number> {
  const sleeping = new Set<string>();
  for await (const inbox of read("records", recordFilter("inbox"), InboxRow))
    if (inbox.state === "asleep" || isIdle(inbox)) sleeping.add(inbox.rowKey);
  let count = 0;
  for await (const { rowKey, isSingle } of read("records", recordFilter("inboxpos"), SavedPosition))
    if (isSingle && !sleeping.has(inboxKey(consumerOfKey(rowKey).owner.uid))) count += 1;
  return count;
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

async function* storedConversations({ read }: SpaceData): AsyncGenerator<string> {
  for await (const { personas } of read("records", recordFilter("personas"), StoredPersonas))
    yield* personas.flatMap(({ name, text }) => personaFeaturesIn(text, name));
}

/** Each yields a sentence for every use, with what to do about it. */
export const DATA_FEATURES: Readonly<Record<string, (data: SpaceData) => AsyncIterable<string>>> = {
  a2a: publishedOverA2a,
  conversations: storedConversations,
  "count-usage": countedRequests,
  "json-schema": jsonSchemas,
  "large-programs": largePrograms,
  "mcp-publications": mcpPublications,
  "no-pass-on": keptServiceAccess,
  "one-replica": inboxesWithOneReplica,
  "pool-targets": targetedPoolItems,
  requests,
  "role-limits": roleLimits,
  "stored-publications": storedPublications,
  "substitute-actors": substituteActors,
  "unattended-services": unattendedServices,
};
