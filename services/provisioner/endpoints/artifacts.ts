/**
 * Stores contract artifacts by digest in the `epc` stream. The delivery service serves them, and readers verify the
 * digest.
 *
 * Invariant: an artifact never changes. Publishing the same bytes again succeeds, and different bytes are rejected.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import type { SpaceNames } from "../../../shared/core/contract/names.ts";
import type { FetchArtifact } from "../../../shared/endpoints/contract/schema/closure.ts";
import { dataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import type { ArtifactText } from "./builtin-artifacts.ts";

const CONCURRENCY = 64;

export type ArtifactStore = {
  readonly space: string;
  readonly names: SpaceNames;
  readonly store: NatsConnection;
  readonly writer: Writer;
};

/** Returns how many artifacts were new. */
export async function publishArtifacts(store: ArtifactStore, artifacts: readonly ArtifactText[]): Promise<number> {
  const last = artifacts.at(-1);
  // If the last is missing, most are, and reading each one first would double the requests.
  const isNew = last !== undefined && (await readStored(store, last.digest)) === undefined;
  const added = await mapConcurrent(artifacts, CONCURRENCY, async (artifact) => {
    const bytes = isNew ? undefined : await readStored(store, artifact.digest);
    if (bytes === undefined) return publish(store, artifact);
    assertSameBytes(artifact, bytes);
    return 0;
  });
  return added.filter(Boolean).length;
}

/** Returns 1, or 0 if another writer stored the same bytes first. */
async function publish(store: ArtifactStore, artifact: ArtifactText): Promise<number> {
  try {
    const subject = artifactSubject(store, artifact.digest);
    await store.writer.create(store.names.epc, subject, new TextEncoder().encode(artifact.text));
    return 1;
  } catch (error) {
    const bytes = await readStored(store, artifact.digest);
    if (bytes === undefined) throw error;
    assertSameBytes(artifact, bytes);
    return 0;
  }
}

function assertSameBytes({ digest, text }: ArtifactText, bytes: Uint8Array): void {
  if (Buffer.compare(Buffer.from(text), bytes) === 0) return;
  throw new CotalError(ErrorCode.ContractMismatch, `different content is already stored under ${digest}`, {
    outcome: Outcome.NotExecuted,
    next: "something other than the provisioner wrote to this stream; restore it from a backup",
  });
}

async function readStored(store: ArtifactStore, digest: string): Promise<Uint8Array | undefined> {
  return (await leaderLast(store.store, store.names.epc, artifactSubject(store, digest)))?.data;
}

export const artifactSubject = ({ space }: ArtifactStore, digest: string): string =>
  dataSubject(space, { category: "epc", digest });

export function artifactFetcher({ store, names, space }: Omit<ArtifactStore, "writer">): FetchArtifact {
  return async (digest) => (await leaderLast(store, names.epc, dataSubject(space, { category: "epc", digest })))?.data;
}
