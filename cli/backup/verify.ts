/**
 * Reads a restored space back before it is served. Any mismatch in messages, row counts, consumer positions or stream
 * settings fails the restore with an error that names it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { consumersOf } from "../../shared/core/broker/consumers/list.ts";
import { streamState, verifyStreams } from "../../shared/core/broker/streams/ensure.ts";
import { historyLimits, setHistoryLimits } from "../../shared/core/broker/streams/limits.ts";
import type { StreamSpec } from "../../shared/core/broker/streams/resources.ts";
import type { RestoredMessage } from "./recreate-stream.ts";
import type { LedgerStore } from "../../shared/identity/server/store.ts";
import { readRow } from "../../shared/identity/server/store.ts";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { bucketStream, dlvDurable, dmDurable, spaceNames } from "../../shared/core/contract/names.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";
import { SleepingInbox, inboxKey } from "../../shared/identity/rows/inboxes.ts";
import { GateRow, HeadRow, ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { CONTENT, type Content, type Manifest, type Store, partStream } from "../../shared/backup/format.ts";
import { lineOf, storedMessages } from "../../shared/backup/messages.ts";
import { inParallel } from "../../shared/backup/parallel.ts";
import type { Enrolment, Plan } from "../../shared/backup/plan.ts";
import { type StreamDigest, digestMessages } from "./stream-digest.ts";

export type VerifyRestoreOptions = {
  readonly nc: NatsConnection;
  readonly ledger: Pick<LedgerStore, "read">;
  readonly manifest: Manifest;
  readonly specs: readonly StreamSpec[];
  readonly plan: Plan;
  /** What the restore wrote: a digest of each stream's messages and, below, two row counts. */
  readonly written: Readonly<Record<Content, StreamDigest>>;
  readonly channels: number;
  readonly memberships: number;
};

export async function verifyRestore(options: VerifyRestoreOptions): Promise<void> {
  const { nc, manifest, specs, plan } = options;
  const names = spaceNames(manifest.space);
  for (const part of CONTENT) await verifyContent(options, part);
  for (const [bucket, count] of [
    [names.bucket.channels, options.channels],
    [names.bucket.members, options.memberships],
    [names.bucket.acl, plan.enrolled.size],
    [names.bucket.anycast, 0],
    [names.bucket.sessions, 0],
  ] as const) {
    const { messages } = await streamState(nc, bucketStream(bucket));
    if (messages !== count) throw verificationFailed(`${bucket} has ${messages} rows, expected ${count}`);
  }
  const enrolments = [...plan.enrolled.values()];
  const awake = enrolments.filter(({ isAsleep }) => isAsleep !== true);
  await verifyConsumers(
    nc,
    names.dm,
    new Map(awake.map((enrolment) => [dmDurable(enrolment.principal, enrolment.uid), enrolment.dmNext])),
  );
  await verifyConsumers(
    nc,
    names.dlv,
    new Map(awake.map((enrolment) => [dlvDurable(enrolment.principal, enrolment.uid), enrolment.dlvNext])),
  );
  const checks = async function* (): AsyncGenerator<() => Promise<void>> {
    for (const enrolment of enrolments) {
      yield () => verifyLifecycle(options.ledger, enrolment);
      if (enrolment.isAsleep) yield () => verifySleepingInbox(options.ledger, enrolment);
    }
  };
  await inParallel(checks());
  // Apply history limits last. The broker counts message age from the restore, not from the original send.
  for (const part of ["chat", "dm", "dlv"] as const) await setLimit(nc, names[part], manifest.stores[part]);
  const [drift] = await verifyStreams(nc, specs);
  if (drift !== undefined) {
    throw verificationFailed(
      `${drift.stream} has ${drift.field} ${JSON.stringify(drift.found)}, not ${JSON.stringify(drift.expected)}`,
    );
  }
}

async function verifyContent({ nc, manifest, written }: VerifyRestoreOptions, part: Content): Promise<void> {
  const stream = partStream(spaceNames(manifest.space), part);
  const { firstSeq, lastSeq } = await streamState(nc, stream);
  if (lastSeq < manifest.stores[part].lastSeq) throw verificationFailed(`${stream} ends early, at sequence ${lastSeq}`);
  const read = digestMessages(readBack(nc, manifest.space, stream, firstSeq, lastSeq));
  // Iterating computes the digest.
  for await (const _ of read.messages);
  const { count, sha256 } = read.digest();
  if (count !== written[part].count)
    throw verificationFailed(`${stream} has ${count} messages, expected ${written[part].count}`);
  if (sha256 !== written[part].sha256)
    throw verificationFailed(`the content of ${stream} differs from what was written`);
}

async function* readBack(
  nc: NatsConnection,
  space: string,
  stream: string,
  firstSeq: number,
  lastSeq: number,
): AsyncGenerator<RestoredMessage> {
  // Fan-out markers are restored separately, so the digest does not cover them.
  const markers = spaceSubjects(space).dlvMarkers.slice(0, -1);
  for await (const entry of storedMessages(nc, stream, Math.max(1, firstSeq), lastSeq)) {
    if (entry.subject.startsWith(markers)) continue;
    const { headers } = lineOf(entry);
    const { seq, subject, data } = entry;
    yield { seq, subject, data, ...(headers === undefined ? {} : { headers }) };
  }
}

async function verifyConsumers(nc: NatsConnection, stream: string, expected: Map<string, number>): Promise<void> {
  for await (const { name, config } of consumersOf(nc, stream)) {
    const next = expected.get(name);
    if (next === undefined) throw verificationFailed(`${stream} has an unexpected consumer ${name}`);
    const startSeq = Number(config["opt_start_seq"]);
    if (startSeq !== next) throw verificationFailed(`${name} starts at sequence ${startSeq}, expected ${next}`);
    expected.delete(name);
  }
  const [missing] = expected.keys();
  if (missing !== undefined) throw verificationFailed(`${stream} is missing the consumer ${missing}`);
}

async function verifyLifecycle(
  ledger: Pick<LedgerStore, "read">,
  { principal, uid, previousUid }: Enrolment,
): Promise<void> {
  const [head, gate, previousGate] = await Promise.all([
    readRow(ledger, "records", ledgerKey.head(principal), HeadRow),
    readRow(ledger, "auth", ledgerKey.gate(uid), GateRow),
    readRow(ledger, "auth", ledgerKey.gate(previousUid), GateRow),
  ]);
  const isActive = head?.value.state === "active" && head.value.lifecycleUid === uid && gate?.value.state === "open";
  if (!isActive || previousGate?.value.state !== "retired")
    throw verificationFailed(`${dotForm(principal)} is not enrolled correctly`);
}

async function verifySleepingInbox(ledger: Pick<LedgerStore, "read">, enrolment: Enrolment): Promise<void> {
  const inbox = (await readRow(ledger, "records", inboxKey(enrolment.uid), SleepingInbox))?.value;
  if (inbox?.dm.next !== enrolment.dmNext || inbox.dlv.next !== enrolment.dlvNext)
    throw verificationFailed(`the sleeping inbox of ${dotForm(enrolment.principal)} has other positions`);
}

const SECOND_NS = 1e9;

async function setLimit(nc: NatsConnection, stream: string, { maxAge, maxPerSubject }: Store): Promise<void> {
  const wanted = {
    maxAgeSeconds: maxAge <= 0 ? null : maxAge / SECOND_NS,
    maxPerSubject: maxPerSubject <= 0 ? null : maxPerSubject,
  };
  const found = await historyLimits(nc, stream);
  const isSame = found.maxAgeSeconds === wanted.maxAgeSeconds && found.maxPerSubject === wanted.maxPerSubject;
  if (!isSame) await setHistoryLimits(nc, stream, wanted);
}

export function verificationFailed(reason: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `the restore failed verification: ${reason}`, {
    outcome: Outcome.NotExecuted,
    next: "the space is not being served; stop anything else that writes to this broker, then restore again",
  });
}
