/**
 * Restores a space from a backup. Every old lifecycle is retired, and actors are enrolled again under new UIDs.
 *
 * The caller gives the space's keys to the daemons only after the restore is verified (`services/trust`, command
 * `restored`). Daemons therefore never see a partial restore, and after a crash the restore starts over.
 *
 * Invariants
 * 1. Every file's digest is verified before the first write.
 * 2. Nothing else is connected to the store account when streams are created. Otherwise a delivery service could delete
 *    a role request from the new stream by its sequence in the old one (§8.1).
 * 3. Members' copies of posts (the `dlv` stream) move to the subjects of their new lifecycles. A copy is dropped if its
 *    actor is not enrolled again, or if it is newer than fan-out's saved position (marker) and so will be rewritten.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { ensureConsumer, ensureStreams } from "../../shared/core/broker/streams/ensure.ts";
import { deleteStream, type RestoredMessage, recreateStream } from "./recreate-stream.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { type Writer, createWriter } from "../../shared/core/broker/storage/write.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { brokerLedgerStore } from "../../shared/identity/server/broker-store.ts";
import { Header } from "../../shared/core/contract/headers.ts";
import { encodeJson } from "../../shared/core/contract/json.ts";
import { roleDurable, spaceNames } from "../../shared/core/contract/names.ts";
import { type RandomBytes, dotForm, principal } from "../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";
import { SPACE_KEY } from "../../shared/messaging/contract/channel-config.ts";
import { SpaceSettings } from "../../shared/core/contract/space-settings.ts";
import { type MarkerRow, groupOf, memberOf } from "../../shared/messaging/rows.ts";
import { assertExclusiveAccess } from "./exclusive-access.ts";
import {
  type AuthorityOptions,
  type WrittenLists,
  retireBackedUpLifecycles,
  enrolAll,
  writeActors,
  writeLists,
} from "./authority.ts";
import {
  CONTENT,
  type Content,
  Line,
  MARKERS,
  type Manifest,
  MarkerLine,
  damagedBackup,
  partFile,
  partStream,
} from "../../shared/backup/format.ts";
import { restoreGoals } from "../../shared/backup/goals.ts";
import { readLines } from "../../shared/backup/lines.ts";
import { type StreamDigest, digestMessages } from "./stream-digest.ts";
import { type Plan, planRestore, rowOf, successor } from "../../shared/backup/plan.ts";
import { verifyRestore } from "./verify.ts";
import { type CallerTokens, restoreCallerTokens } from "./caller-tokens.ts";
import { restoreConversations } from "./conversations.ts";
import { restoreFiles } from "./files.ts";
import { restoreRoleLimits } from "./role-limits.ts";
import { restoreServiceGrants } from "./service-grants.ts";
import { restorePublications } from "./publications.ts";
import { restoreRequestTotals } from "./request-totals.ts";
import { restoreRequests } from "./requests.ts";
import { restoreServing } from "./serving.ts";
import { restoreWorkflows } from "./workflows.ts";
import { roleConsumer } from "../../shared/core/broker/consumers/durables.ts";
import { restoreLedgerVersion } from "./migrations/data-versions.ts";

export type RestoreOptions = {
  readonly nc: NatsConnection;
  readonly folder: string;
  /** Must come from `verifyFolder`. */
  readonly manifest: Manifest;
  /** Owner token of the space's daemons. */
  readonly systemOwner: string;
  readonly replicas: 1 | 3;
  /** Without it, every caller's token ends. */
  readonly callerTokens?: CallerTokens | undefined;
  readonly random: RandomBytes;
  readonly now: () => number;
  readonly onStep?: (step: string, count: number) => void;
};

export type RestoreReport = {
  readonly messages: Readonly<Record<Content, number>>;
  /** Number of copies that were dropped (invariant 3). */
  readonly copiesLeft: number;
  readonly channels: number;
  readonly memberships: number;
  /** Number of old lifecycle UIDs, all now retired. */
  readonly reserved: number;
  readonly enrolled: number;
  readonly actors: number;
  readonly roles: number;
};

/** Restores and verifies the space. Safe to run again after a failure. */
export async function restoreSpace(options: RestoreOptions): Promise<RestoreReport> {
  const { nc, folder, manifest, replicas, callerTokens, random, now, onStep = () => undefined } = options;
  const { space } = manifest;
  const plan = await planRestore(folder, manifest, options.systemOwner, random);
  const specs = spaceStreams(space, { replicas });
  await assertExclusiveAccess(nc);
  for (const { name } of specs) await deleteStream(nc, name);
  const markers = await readMarkers(folder);
  const written = {} as Record<Content, StreamDigest>;
  for (const part of CONTENT) {
    const lines = digestMessages(messagesOf(options, plan, markers, part));
    await recreateStream(
      {
        nc,
        spec: specOf(specs, manifest, part),
        maxPerSubject: manifest.stores[part].maxPerSubject,
        lastSeq: manifest.stores[part].lastSeq,
        gapSubject: gapSubject(space, part),
      },
      lines.messages,
    );
    written[part] = lines.digest();
    onStep(part, written[part].count);
  }
  await restoreServing(nc, folder, manifest, specs);
  await ensureStreams(nc, specs);
  await restoreWorkflows(nc, folder, manifest, plan);
  await restoreRequestTotals(nc, folder, manifest);
  await restoreRequests(nc, folder, manifest, plan);
  await restoreConversations(nc, folder, manifest, plan);
  await restorePublications(nc, folder, manifest);
  if (callerTokens !== undefined) await restoreCallerTokens(nc, space, callerTokens);
  await restoreRoleLimits(nc, folder, manifest);
  await restoreServiceGrants(nc, folder, manifest);
  await restoreFiles(nc, folder, manifest, plan);
  const writer = createWriter({ nc });
  const channels = await writeChannels(writer, options);
  const authority: AuthorityOptions = {
    nc,
    ledger: brokerLedgerStore(nc, writer, space),
    folder,
    manifest,
    plan,
    keptCallers: new Set(callerTokens?.kept),
    random,
    now,
  };
  const reserved = await retireBackedUpLifecycles(authority);
  onStep("lifecycles retired", reserved);
  const lists = await writeLists(authority);
  const actors = await writeActors(authority);
  await restoreLedgerVersion(authority.ledger, manifest);
  const { count: memberships, revisions } = await writeMembers(writer, options, plan);
  for (const name of plan.roles) await ensureConsumer(nc, roleConsumer(space, roleOf(name)));
  await restoreGoals({ store: nc, writer, space }, folder, manifest, plan);
  await enrolAll(authority);
  onStep("actors enrolled", plan.enrolled.size);
  for (const { group, row } of markers.values()) {
    await writer.create(
      partStream(spaceNames(space), "dlv"),
      spaceSubjects(space).dlvMarker(group),
      encodeJson(translateMarker(plan, lists, revisions, row)),
      {
        headers: { [Header.Ttl]: "never" },
      },
    );
  }
  await verifyRestore({ nc, ledger: authority.ledger, manifest, specs, plan, written, memberships, channels });
  const messages = Object.fromEntries(CONTENT.map((part) => [part, written[part].count])) as Record<Content, number>;
  return {
    messages,
    copiesLeft: manifest.stores.dlv.messages - messages.dlv,
    channels,
    memberships,
    reserved,
    enrolled: plan.enrolled.size,
    actors,
    roles: plan.roles.length,
  };
}

function specOf(specs: ReturnType<typeof spaceStreams>, { space }: Manifest, part: Content) {
  const name = partStream(spaceNames(space), part);
  const spec = specs.find((candidate) => candidate.name === name);
  if (spec === undefined) throw new TypeError(`no stream ${name}`);
  return spec;
}

async function readMarkers(folder: string): Promise<ReadonlyMap<number, MarkerLine>> {
  const markers = new Map<number, MarkerLine>();
  for await (const line of readLines(folder, MARKERS, MarkerLine)) markers.set(line.group, line);
  return markers;
}

async function* messagesOf(
  { folder, manifest }: RestoreOptions,
  plan: Plan,
  markers: ReadonlyMap<number, MarkerLine>,
  part: Content,
): AsyncGenerator<RestoredMessage> {
  for await (const line of readLines(folder, partFile(part), Line)) {
    const { seq, headers } = line;
    const subject = part === "dlv" ? readdressCopy(manifest, plan, markers, line) : line.subject;
    if (subject === undefined) continue;
    const data = Buffer.from(line.data, "base64");
    yield { seq, subject, data, ...(headers === undefined ? {} : { headers }) };
  }
}

/** Returns a copy's new subject, or `undefined` if the copy is dropped. */
function readdressCopy(
  { space, groups }: Manifest,
  plan: Plan,
  markers: ReadonlyMap<number, MarkerLine>,
  { seq, subject }: Line,
): string | undefined {
  const prefix = spaceSubjects(space).dlvAll.slice(0, -1);
  if (!subject.startsWith(prefix)) throw damagedBackup(`a copy has the unexpected subject ${keepStart(subject, 80)}`);
  const oldLifecycle = subject.slice(prefix.length);
  const enrolment = successor(plan, oldLifecycle);
  const marker = markers.get(groupOf(oldLifecycle, groups));
  if (enrolment === undefined || marker === undefined || seq > marker.seq) return undefined;
  return spaceSubjects(space).dlv(enrolment.principal, enrolment.uid);
}

/**
 * To preserve sequence numbers, a restore publishes a temporary filler for each deleted message. Returns the fillers'
 * subject, which no real message can have because `restore` is not a valid owner.
 */
function gapSubject(space: string, part: Content): string {
  const subjects = spaceSubjects(space);
  const placeholder = principal("restore", "hole");
  switch (part) {
    case "chat":
      return subjects.chat(placeholder, "hole");
    case "dm":
      return subjects.inst(placeholder, placeholder);
    case "task":
      return subjects.svc("hole", placeholder);
    case "dlv":
      // A lifecycle UID has at least 26 characters.
      return subjects.dlv(placeholder, "hole".repeat(7).slice(0, 26));
  }
}

async function writeChannels(writer: Writer, { folder, manifest, replicas }: RestoreOptions): Promise<number> {
  const { bucket } = spaceNames(manifest.space);
  const stream = partStream(spaceNames(manifest.space), "channels");
  let count = 0;
  for await (const line of readLines(folder, partFile("channels"), Line)) {
    const { key, value } = rowOf(bucket.channels, line);
    const isSettings = key === SPACE_KEY;
    const data = isSettings
      ? encodeJson({ ...SpaceSettings.parse(value), replicas })
      : Buffer.from(line.data, "base64");
    await writer.create(stream, line.subject, data);
    count += 1;
  }
  return count;
}

/** Maps each membership row's revision in the backup to its revision in the restored bucket. */
type Revisions = ReadonlyMap<number, number>;

async function writeMembers(writer: Writer, { folder, manifest }: RestoreOptions, plan: Plan) {
  const { bucket } = spaceNames(manifest.space);
  const stream = partStream(spaceNames(manifest.space), "members");
  const revisions = new Map<number, number>();
  let count = 0;
  for await (const line of readLines(folder, partFile("members"), Line)) {
    const { key } = rowOf(bucket.members, line);
    const lifecycle = memberOf(key);
    const enrolment = lifecycle === undefined ? undefined : successor(plan, lifecycle.key);
    if (lifecycle === undefined || enrolment === undefined) continue;
    const subject = line.subject.replace(lifecycle.key, `${dotForm(enrolment.principal)}.${enrolment.uid}`);
    revisions.set(line.seq, await writer.create(stream, subject, Buffer.from(line.data, "base64")));
    count += 1;
  }
  return { count, revisions };
}

/**
 * Rewrites a fan-out marker's references to values that a restore changes: the last read list applied (`acl`), the last
 * member served for a partly copied post (`part`), and the membership revisions of joins in progress (`joins`).
 */
function translateMarker(plan: Plan, lists: WrittenLists, revisions: Revisions, row: MarkerRow): MarkerRow {
  const { part, joins, ...fields } = row;
  const lastMember = part === undefined ? undefined : successor(plan, part.after);
  return {
    ...fields,
    // The new sequence of the last read list that fan-out had applied.
    acl: lists.findLast(({ before }) => before <= row.acl)?.after ?? 0,
    by: "restore",
    ...(part === undefined
      ? {}
      : {
          part: {
            ...part,
            after: lastMember === undefined ? part.after : `${dotForm(lastMember.principal)}.${lastMember.uid}`,
          },
        }),
    ...(joins === undefined
      ? {}
      : {
          joins: joins.flatMap(([revision, copiedSeq]) => {
            const newRevision = revisions.get(revision);
            return newRevision === undefined ? [] : [[newRevision, copiedSeq] as [number, number]];
          }),
        }),
  };
}

/** Extracts the role from its consumer's name by removing the prefix that `roleDurable` adds. */
function roleOf(durable: string): string {
  const role = durable.slice(roleDurable("x").length - 1);
  if (roleDurable(role) !== durable) throw damagedBackup(`${durable} is not a role consumer`);
  return role;
}
