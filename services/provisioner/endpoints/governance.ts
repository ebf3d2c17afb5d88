/**
 * Keeps an endpoint's contract backward compatible. Each registration is checked against, and then recorded in, the
 * endpoint's governance head: the `govern.<endpoint>` row.
 *
 * The head is written before the instance's own record (its spec). A crash in between leaves a spec that does not match
 * the head's digest. This blocks nothing: a retry or the next registration updates the head again.
 *
 * Invariants
 * 1. Of two revisions of a cluster (a group of commands), the later must extend the earlier, whichever registers first.
 * 2. The governed traits, `ai.cotal.guarded` and `ai.cotal.priced`, are removed only after the operator has signed a
 *    statement that allows it, called a release (`traits.ts`).
 * 3. The head is updated by compare-and-set, and all checks are repeated after a conflict.
 */
import { bucketOf, parseStored } from "../../../shared/core/broker/storage/bucket.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { FetchArtifact, SchemaClosure } from "../../../shared/endpoints/contract/schema/closure.ts";
import { type ClusterRevision, assertCompatibleCluster } from "./compatibility.ts";
import { fetchCluster, fetchSchema } from "../../../shared/endpoints/contract/schema/resolve.ts";
import { contractInvalid } from "../../../shared/endpoints/contract/schema/limits.ts";
import { governedBindings } from "../../../shared/endpoints/contract/schema/traits.ts";
import { grantSpelling } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import {
  type LatestClusterRevision,
  GovernRow,
  type RegistrationSpec,
  nextGovernanceHead,
  storedUrn,
} from "../../../shared/endpoints/rows/instances.ts";
import type { SpaceContext } from "../context.ts";
import type { SubmittedContract, SubmittedCluster } from "./submitted-contract.ts";
import { requiredBindings } from "./traits.ts";

type Store = Pick<SpaceContext, "store" | "names" | "writer" | "space">;

/** The part of a registration that does not depend on the instance. */
export type RegistrationPlan = {
  readonly spec: RegistrationSpec;
  readonly submitted: SubmittedContract;
  /** Fetches previously published artifacts. */
  readonly published: FetchArtifact;
};

export type InstanceRegistration = RegistrationPlan & { readonly opId: string; readonly instanceId: string };

/** A dry run of `updateGovernanceHead`, so that an invalid contract fails before it displaces a running instance. */
export async function checkGovernanceHead(store: Store, plan: RegistrationPlan): Promise<void> {
  const { head } = await readCompatibleHead(store, plan);
  nextHead(head, { ...plan, opId: "", instanceId: "" });
}

/** Throws `contract-invalid` or `failed-precondition` if the contract is incompatible with the registered one. */
export async function updateGovernanceHead(store: Store, registration: InstanceRegistration): Promise<void> {
  for (;;) {
    const { found, head } = await readCompatibleHead(store, registration);
    const updated = await bucketOf(store, "records").update(headKey(registration), (current) => {
      // If the head changed after validation, start again.
      const same = canonicalDigest(current ?? null) === canonicalDigest(found?.value ?? null);
      return same ? nextHead(head, registration) : undefined;
    });
    if (updated !== undefined) return;
  }
}

const headKey = ({ spec }: RegistrationPlan): string => recordKey("govern", { endpoint: spec.endpoint });

/** Reads the head, without its released traits, and checks each submitted cluster against its registered revision. */
async function readCompatibleHead(store: Store, plan: RegistrationPlan) {
  const found = await bucketOf(store, "records").get(headKey(plan));
  const head = found && parseStored(headKey(plan), GovernRow, found.value);
  for (const cluster of plan.submitted.clusters) {
    const latest = head?.clusters.find(({ urn }) => urn === storedUrn(cluster.document.urn));
    if (latest !== undefined) await assertCompatible(latest, cluster, plan.published);
  }
  return { found, head: head && { ...head, bindings: await requiredBindings(store, head) } };
}

/** Throws if, for example, a required trait is dropped. Each of the `bindings` is a governed trait of one command. */
function nextHead(head: GovernRow | undefined, { opId, instanceId, spec, submitted }: InstanceRegistration): GovernRow {
  return nextGovernanceHead(head, {
    endpoint: spec.endpoint,
    registration: { opId, instanceId, specDigest: canonicalDigest(spec) },
    bindings: governedBindings(submitted.clusters.map(({ document }) => document)),
    clusters: submitted.clusters.map(({ document: { urn, revision }, digest }) => ({ urn, revision, digest })),
    commands: submitted.commands.map(({ name, capability, modes, class: kind }) => ({
      command: name,
      ...(capability === undefined ? {} : { capability: grantSpelling(capability) }),
      ...(modes === undefined ? {} : { modes }),
      ...(kind === "journal" ? { journal: true as const } : {}),
    })),
  });
}

/**
 * Checks that the newer of the two revisions extends the older. An older revision can still register, but only with
 * content that was already published. The head stores only the latest revision, so intermediate ones are not compared.
 */
async function assertCompatible(
  latest: LatestClusterRevision,
  cluster: SubmittedCluster,
  published: FetchArtifact,
): Promise<void> {
  if (latest.digest === cluster.digest) return;
  const submitted: ClusterRevision = {
    document: cluster.document,
    schema: (digest) => requireSchema(cluster.schemas, digest),
  };
  const registered = await revisionOf(latest, published);
  const { urn, revision } = cluster.document;
  if (revision >= latest.revision) return assertCompatibleCluster(registered, submitted);
  assertCompatibleCluster(submitted, registered);
  if ((await published(cluster.digest)) !== undefined) return;
  throw contractInvalid(
    `${urn} is at revision ${latest.revision}, and this content was not registered as ${revision}`,
    "give the change a higher revision",
  );
}

async function revisionOf({ digest }: LatestClusterRevision, published: FetchArtifact): Promise<ClusterRevision> {
  const document = await fetchCluster(digest, published);
  const digests = [
    ...document.commands.flatMap(({ inputDigest, outputDigest }) => [inputDigest, outputDigest]),
    ...[...document.attributes, ...document.events].map(({ schemaDigest }) => schemaDigest),
  ];
  const schemas = new Map<string, SchemaClosure>();
  for (const closureDigest of new Set(digests)) schemas.set(closureDigest, await fetchSchema(closureDigest, published));
  return { document, schema: (wanted) => requireSchema(schemas, wanted) };
}

function requireSchema(schemas: ReadonlyMap<string, SchemaClosure>, digest: string): SchemaClosure {
  const found = schemas.get(digest);
  if (found !== undefined) return found;
  throw new CotalError(ErrorCode.Internal, `the schema ${digest} was not loaded`);
}
