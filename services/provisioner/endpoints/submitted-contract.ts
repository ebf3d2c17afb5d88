/**
 * Validates a submitted endpoint contract and collects the artifacts to publish.
 *
 * Invariants
 * 1. The input is untrusted. Digests are verified, closures are recomputed, schemas are compiled within a budget, and
 *    command names must be unique across the contract.
 * 2. Only artifacts that the clusters reference are published. Any other is rejected, because storage is permanent.
 * 3. Artifacts that are already published need not be sent again.
 * 4. The cost is bounded. Commands and schemas are counted before any schema is read, the whole submission shares one
 *    compile budget, and the event loop runs between schemas.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { digestOf } from "../../../shared/core/contract/canonical.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import type { Artifact } from "../../../shared/endpoints/contract/schema/artifact.ts";
import {
  type Closure,
  type FetchArtifact,
  MANIFEST_FORMS,
  type SchemaClosure,
} from "../../../shared/endpoints/contract/schema/closure.ts";
import { assertUnique, commandClosure } from "../../../shared/endpoints/contract/schema/contract.ts";
import type { ClusterDocument, CommandDocument } from "../../../shared/endpoints/contract/schema/documents.ts";
import { assertValidCluster } from "../../../shared/endpoints/contract/schema/declare.ts";
import { SchemaLimit, contractInvalid } from "../../../shared/endpoints/contract/schema/limits.ts";
import {
  type ClusterClosure,
  fetchClusterClosure,
  fetchSchema,
} from "../../../shared/endpoints/contract/schema/resolve.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";
import { grantSpelling } from "../../../shared/endpoints/contract/wire/capabilities.ts";

/** Limited because each command costs an instance six subscriptions. */
const MAX_COMMANDS = 12 * 16;

/** Two per command, with the remainder for attributes and events. */
const MAX_SCHEMAS = 512;

/** Limits on the total size and compile work of one submission's schemas. */
const MAX_SCHEMA_BYTES = 16 * 1024 * 1024;
const MAX_COMPILE_WORK = 10 * SchemaLimit.compileWork;

export type SubmittedCluster = {
  readonly document: ClusterDocument;
  /** Closure digest. */
  readonly digest: string;
  /** Its schemas by closure digest. */
  readonly schemas: ReadonlyMap<string, SchemaClosure>;
};

export type SubmittedContract = {
  readonly clusters: readonly SubmittedCluster[];
  readonly commands: readonly CommandDocument[];
  /** The artifacts to publish, without duplicates. */
  readonly artifacts: readonly Artifact[];
};

/** Shared by all submissions, so that compiled schemas are reused. */
const validators = createValidators();

/** `texts` are the artifacts sent with the request. Any others are read from the space with `published`. */
export async function readSubmittedContract(
  clusterDigests: readonly string[],
  texts: readonly string[],
  published: FetchArtifact,
): Promise<SubmittedContract> {
  const sent = new Map(texts.map((text) => bytesOf(text)).map((bytes) => [digestOf(bytes), bytes]));
  const fetch: FetchArtifact = async (digest) => sent.get(digest) ?? published(digest);
  const closures: ClusterClosure[] = [];
  for (const digest of new Set(clusterDigests)) closures.push(await fetchClusterClosure(digest, fetch));
  const commands = validateContract(closures.map(({ document }) => document));
  const referenced = new Map<string, Artifact>();
  const budget = createBudget();
  const clusters: SubmittedCluster[] = [];
  for (const cluster of closures) {
    const { document, digest } = cluster;
    addClosure(referenced, cluster);
    for (const closure of commandClosures(cluster))
      if (closure.form === cluster.form || sent.has(closure.digest)) addClosure(referenced, closure);
    const schemas = await readSchemas(document, fetch, budget);
    for (const closure of schemas.values()) addClosure(referenced, closure);
    clusters.push({ document, digest, schemas });
  }
  const unreferenced = [...sent.keys()].find((digest) => !referenced.has(digest));
  if (unreferenced !== undefined)
    throw badRequest(`the artifact ${unreferenced} is not referenced by any cluster`, "send only referenced artifacts");
  return { clusters, commands, artifacts: [...referenced.values()] };
}

/** Both forms, because a descriptor may give a command's `contractDigest` in either. */
function commandClosures({ document: { urn, commands } }: ClusterClosure): Closure[] {
  return commands.flatMap((command) => MANIFEST_FORMS.map((form) => commandClosure(urn, command, form)));
}

/** Validates the documents as one contract and returns its commands. */
function validateContract(documents: readonly ClusterDocument[]): CommandDocument[] {
  const commands = documents.flatMap((document) => document.commands);
  assertWithinLimit("commands", commands.length, MAX_COMMANDS);
  assertWithinLimit(
    "schemas",
    documents.reduce((sum, document) => sum + schemasOf(document).size, 0),
    MAX_SCHEMAS,
  );
  for (const document of documents) assertValidCluster(document);
  const inconsistent = commands.find(({ targeted, modes }) => targeted !== (modes !== undefined));
  if (inconsistent !== undefined) {
    throw contractInvalid(`the command ${inconsistent.name} must have both modes and a target, or neither`);
  }
  assertUnique(
    "cluster",
    documents.map(({ urn }) => urn),
  );
  assertUnique(
    "command",
    commands.map(({ name }) => name),
  );
  // One grant must not cover two capabilities, such as `a.b` and `a-b`.
  const capabilities = new Set(commands.flatMap(({ capability }) => capability ?? []));
  assertUnique("capability", [...capabilities].map(grantSpelling));
  return commands;
}

/** Returns the closure digests of the schemas that a cluster references. */
function schemasOf({ commands, attributes, events }: ClusterDocument): ReadonlySet<string> {
  return new Set([
    ...commands.flatMap(({ inputDigest, outputDigest }) => [inputDigest, outputDigest]),
    ...[...attributes, ...events].map(({ schemaDigest }) => schemaDigest),
  ]);
}

async function readSchemas(
  document: ClusterDocument,
  fetch: FetchArtifact,
  { spend }: Budget,
): Promise<ReadonlyMap<string, SchemaClosure>> {
  const schemas = new Map<string, SchemaClosure>();
  for (const digest of schemasOf(document)) {
    const closure = await fetchSchema(digest, fetch);
    spend(closure);
    schemas.set(digest, closure);
    await nextTurn();
  }
  return schemas;
}

type Budget = { readonly spend: (closure: SchemaClosure) => void };

function createBudget(): Budget {
  let bytes = 0;
  let work = 0;
  return {
    spend: (closure) => {
      for (const member of closure.members.values()) bytes += member.bytes;
      assertWithinLimit("bytes of schemas", bytes, MAX_SCHEMA_BYTES);
      // A cached schema counts too, so that the result does not depend on earlier submissions.
      work += validators.of(closure).work;
      if (work > MAX_COMPILE_WORK)
        throw contractInvalid(`its schemas need more than ${MAX_COMPILE_WORK} work units to compile`);
    },
  };
}

function assertWithinLimit(what: string, count: number, limit: number): void {
  if (count > limit) throw contractInvalid(`the contract has ${count} ${what}; the limit is ${limit}`);
}

function addClosure(referenced: Map<string, Artifact>, { manifest, members }: Closure): void {
  for (const artifact of [manifest, ...members.values()]) referenced.set(artifact.digest, artifact);
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);
