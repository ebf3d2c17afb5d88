/**
 * Backs up a running space.
 *
 * Writes continue meanwhile, so data is saved in this order: Serving's stream, workflows, totals, requests, conversations,
 * consumers, memberships, fan-out markers, members' copies of posts (`dlv`), posts (`chat`), direct messages, role requests (`task`), goals,
 * files, settings, read lists, ledger, A2A callers.
 *
 * Invariants
 * 1. Consumer positions are saved before messages. A message acknowledged in between is redelivered; none is skipped.
 * 2. Markers are saved before copies, and both before posts. The backup therefore has the copies of all posts up to
 *    each marker, and later posts are fanned out after a restore.
 * 3. The ledger is saved after all data, so it includes revocations made during the rest of the backup.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { leaderLast } from "../../shared/core/broker/storage/reads.ts";
import { kvKey } from "../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { type StoredMarker, currentMarkers } from "../../shared/messaging/server/markers.ts";
import { SPACE_KEY } from "../../shared/messaging/contract/channel-config.ts";
import { SpaceSettings } from "../../shared/core/contract/space-settings.ts";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";
import { CALLERS_FILE, callerLines } from "./caller-tokens.ts";
import { consumerLines } from "./consumers.ts";
import { CONVERSATIONS_FILE, conversationLines } from "./conversations.ts";
import { FILES_FILE, fileLines } from "./files.ts";
import { sealFolder } from "./folder.ts";
import {
  CONSUMERS,
  type Content,
  DEV_PERSON,
  type File,
  type Line,
  MARKERS,
  type Manifest,
  type MarkerLine,
  OWNER_SECRET,
  ROWS,
  type Rows,
  type Store,
  partFile,
  partStream,
  sealManifest,
} from "../../shared/backup/format.ts";
import { GOALS, goalLines } from "../../shared/backup/goals.ts";
import { digestFile, writeLines } from "../../shared/backup/lines.ts";
import { lineOf, retryWhileLeaderless, storedMessages } from "../../shared/backup/messages.ts";
import { endpointStateRows } from "./endpoint-state.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { REQUEST_TOTALS_FILE, requestTotalsLines } from "./request-totals.ts";
import { ROLE_LIMITS_FILE, roleLimitLines } from "./role-limits.ts";
import { SERVICE_GRANTS_FILE, serviceGrantLines } from "./service-grants.ts";
import { PUBLICATIONS_FILE, publicationLines } from "./publications.ts";
import { REQUESTS_FILE, requestLines } from "./requests.ts";
import { SERVING_FILE, servingLines } from "./serving.ts";
import { WORKFLOWS_FILE, workflowLines } from "./workflows.ts";
import { dataVersionsOf } from "./migrations/data-versions.ts";

export type BackupOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  /** Created by `beginFolder`. Must already contain the owner secret, from which owner tokens are derived. */
  readonly folder: string;
  readonly brokerVersion: string;
  readonly now: () => number;
  readonly onPart?: (part: string, lines: number) => void;
};

/**
 * Keys to back up from the ledger. Credentials, sessions and evidence are omitted. The order matters while writes
 * continue: frontiers, which a retirement writes, come before heads (`lifecycle`), so that no saved frontier belongs to
 * a head that is saved as active. UID rows come after heads, so that every saved head has one.
 */
const LEDGER_FILTERS: Partial<Record<Rows, readonly string[]>> = {
  auth: ["actor.>", "gate.>"],
  records: ["frontier.>", "lifecycle.>", "uid.>"],
};

export async function backUp(options: BackupOptions): Promise<Manifest> {
  const { nc, space, folder, now, onPart } = options;
  const began = now();
  const settings = await readSettings(nc, space);
  const versions = await dataVersionsOf(nc, space);
  const files: File[] = [];
  const stores: Partial<Record<Content, Store>> = {};
  const write = async (name: string, lines: AsyncIterable<object>): Promise<File> => {
    const file = await writeLines(folder, name, lines);
    files.push(file);
    onPart?.(name, file.lines);
    return file;
  };
  await write(SERVING_FILE, servingLines(nc, space));
  // A waiting step reads posts from a stored sequence. Save runs first, so that the saved posts reach that sequence.
  await write(WORKFLOWS_FILE, workflowLines(nc, space));
  // The totals come before the requests, from which a restored space completes them.
  await write(REQUEST_TOTALS_FILE, requestTotalsLines(nc, space));
  // A request refers to its messages by sequence, so it is saved before them too.
  await write(REQUESTS_FILE, requestLines(nc, space));
  await write(CONVERSATIONS_FILE, conversationLines(nc, space));
  await write(PUBLICATIONS_FILE, publicationLines(nc, space));
  await write(ROLE_LIMITS_FILE, roleLimitLines(nc, space));
  await write(SERVICE_GRANTS_FILE, serviceGrantLines(nc, space));
  await write(CONSUMERS, consumerLines(nc, space));
  const [members, ...rows] = ROWS;
  await write(partFile(members), rowLines(nc, space, members));
  // Use the number of member groups in effect, which differs from the setting while a change to it is pending.
  const markers = await retryWhileLeaderless(() => currentMarkers(nc, space, () => Promise.resolve(settings.groups)));
  await write(MARKERS, markerLines(markers));
  for (const part of ["dlv", "chat", "dm", "task"] as const) {
    const state = await retryWhileLeaderless(() => streamState(nc, partStream(spaceNames(space), part)));
    const { lines } = await write(partFile(part), contentLines(nc, space, part, state));
    stores[part] = {
      maxAge: state.config.max_age,
      maxPerSubject: state.config.max_msgs_per_subject,
      lastSeq: state.lastSeq,
      messages: lines,
    };
  }
  await write(GOALS, goalLines(nc, space));
  // A file is uploaded before its message is sent, so saving files later includes those of every saved message.
  await write(FILES_FILE, fileLines(nc, space));
  for (const part of rows) await write(partFile(part), rowLines(nc, space, part));
  // A secret is recorded before it is granted, so this has the record of every saved grant.
  await write(CALLERS_FILE, callerLines(nc, space));
  for (const name of [OWNER_SECRET, DEV_PERSON]) {
    if (name === OWNER_SECRET || existsSync(join(folder, name))) files.push(await digestFile(folder, name));
  }
  const manifest = sealManifest({
    v: 1,
    space,
    auth: settings.auth,
    replicas: settings.replicas,
    groups: markers.length,
    began,
    ended: now(),
    brokerVersion: options.brokerVersion,
    ...versions,
    stores: stores as Record<Content, Store>,
    files,
  });
  sealFolder(folder, manifest);
  return manifest;
}

async function readSettings(nc: NatsConnection, space: string) {
  const { channels } = spaceNames(space).bucket;
  const entry = await leaderLast(nc, bucketStream(channels), kvKey(channels, SPACE_KEY));
  const parsed =
    entry === undefined ? undefined : SpaceSettings.safeParse(JSON.parse(Buffer.from(entry.data).toString()));
  if (parsed?.success !== true || parsed.data.auth === "open") {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `cannot back up ${space}: it is an open space, or its settings are missing or invalid`,
      "run cotal doctor; to back up an open space, stop it and copy its state directory",
    );
  }
  return { ...parsed.data, auth: parsed.data.auth };
}

async function* markerLines(markers: readonly StoredMarker[]): AsyncGenerator<MarkerLine> {
  for (const [group, { row, seq }] of markers.entries()) {
    // A group has no marker until its first fan-out.
    if (row !== undefined) yield { group, seq, row };
  }
}

async function* contentLines(
  nc: NatsConnection,
  space: string,
  part: Content,
  { firstSeq, lastSeq }: { readonly firstSeq: number; readonly lastSeq: number },
): AsyncGenerator<Line> {
  const stream = partStream(spaceNames(space), part);
  const isFanOutMarker = part === "dlv" ? markerSubjectMatcher(space) : () => false;
  for await (const entry of storedMessages(nc, stream, Math.max(1, firstSeq), lastSeq)) {
    if (!isFanOutMarker(entry.subject)) yield lineOf(entry);
  }
}

function markerSubjectMatcher(space: string): (subject: string) => boolean {
  const prefix = spaceSubjects(space).dlvMarkers.slice(0, -1);
  return (subject) => subject.startsWith(prefix);
}

async function* rowLines(nc: NatsConnection, space: string, part: Rows): AsyncGenerator<Line> {
  for (const filter of LEDGER_FILTERS[part] ?? [">"]) {
    for await (const entry of currentRows(nc, spaceNames(space).bucket[part], filter)) yield lineOf(entry);
  }
  if (part === "records") for await (const entry of endpointStateRows(nc, space)) yield lineOf(entry);
}
