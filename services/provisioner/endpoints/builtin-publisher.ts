/**
 * Publishes the contracts of built-in endpoints in one space. They have hundreds of artifacts, and every daemon
 * registers at every start, so a registration reads only the contract's marker: a small artifact that names the others.
 *
 * Invariants
 * 1. A marker is written after the artifacts that it names, to the same stream. If a writer dies or the broker loses
 *    its newest messages, the marker is missing, and the next registration publishes what is needed.
 * 2. `check` verifies every artifact of each contract that was accepted by its marker alone.
 */
import { directPage } from "../../../shared/core/broker/storage/reads.ts";
import { canonicalDigest, digestOf } from "../../../shared/core/contract/canonical.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { artifactOf } from "../../../shared/endpoints/contract/schema/artifact.ts";
import type { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type ArtifactStore, artifactFetcher, artifactSubject, publishArtifacts } from "./artifacts.ts";
import { type ArtifactText, builtinPublication } from "./builtin-artifacts.ts";

const PAGE = 1000;

export type BuiltinPublisher = {
  /** Returns the digests of the endpoint's clusters once they resolve. Concurrent calls share the work. */
  readonly publish: (endpoint: EndpointName) => Promise<readonly string[]>;
  /** Publishes artifacts that are missing, and throws if one has other content. After an error, call it again. */
  readonly check: () => Promise<void>;
};

/** A contract without the texts of its artifacts, which are large and seldom needed. */
type Outline = {
  readonly clusterDigests: readonly string[];
  readonly artifactDigests: readonly string[];
  readonly marker: ArtifactText;
};

/** Shared by all spaces. */
const outlines = new Map<EndpointName, Outline>();

export function outlineOf(endpoint: EndpointName): Outline {
  const known = outlines.get(endpoint);
  if (known !== undefined) return known;
  const { clusterDigests, artifacts } = builtinPublication(endpoint);
  const artifactDigests = artifacts.map(({ digest }) => digest);
  // An array is neither a schema nor a cluster, so no custom endpoint can have it published.
  const marker = artifactOf(["published", endpoint, canonicalDigest(artifactDigests)]);
  const outline = { clusterDigests, artifactDigests, marker };
  outlines.set(endpoint, outline);
  return outline;
}

export function createBuiltinPublisher(store: ArtifactStore): BuiltinPublisher {
  const running = new Map<EndpointName, Promise<void>>();
  const unchecked = new Set<EndpointName>();

  const publishUnlessMarked = async (endpoint: EndpointName): Promise<void> => {
    const { marker } = outlineOf(endpoint);
    if ((await artifactFetcher(store)(marker.digest)) !== undefined) {
      unchecked.add(endpoint);
      return;
    }
    await publishArtifacts(store, builtinPublication(endpoint).artifacts);
    await publishArtifacts(store, [marker]);
  };

  return {
    publish: async (endpoint) => {
      const work = running.get(endpoint) ?? publishUnlessMarked(endpoint).finally(() => running.delete(endpoint));
      running.set(endpoint, work);
      await work;
      return outlineOf(endpoint).clusterDigests;
    },
    check: async () => {
      const endpoints = [...unchecked];
      const digests = endpoints.flatMap((endpoint) => outlineOf(endpoint).artifactDigests);
      const doubtful = await findDoubtful(store, digests);
      for (const endpoint of endpoints) {
        const artifacts = doubtful.size === 0 ? [] : builtinPublication(endpoint).artifacts;
        const toPublish = artifacts.filter(({ digest }) => doubtful.has(digest));
        await publishArtifacts(store, toPublish);
        unchecked.delete(endpoint);
      }
    },
  };
}

/**
 * Returns the digests for which a scan of the stream finds no matching bytes. A replica may answer, but an artifact
 * never changes, so one that is found is stored.
 */
async function findDoubtful(store: ArtifactStore, digests: readonly string[]): Promise<ReadonlySet<string>> {
  const bySubject = new Map(digests.map((digest) => [artifactSubject(store, digest), digest]));
  const filter = spaceSubjects(store.space).epcAll;
  let fromSeq: number | undefined = 1;
  while (fromSeq !== undefined && bySubject.size > 0) {
    const page = await directPage(store.store, store.names.epc, { filter, fromSeq, batch: PAGE, rawHeaders: true });
    for (const { subject, data } of page.messages) {
      if (bySubject.has(subject) && bySubject.get(subject) === digestOf(data)) bySubject.delete(subject);
    }
    fromSeq = page.nextSeq;
  }
  return new Set(bySubject.values());
}
