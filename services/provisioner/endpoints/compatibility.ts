/**
 * Checks that a new revision of a command cluster is backward compatible.
 *
 * Existing declarations must remain, schemas may change only as `schema-growth.ts` allows, and every change needs a
 * higher revision. Any other change needs a new version in the URN.
 */
import { canonicalJson } from "../../../shared/core/contract/canonical.ts";
import { type SchemaClosure } from "../../../shared/endpoints/contract/schema/closure.ts";
import {
  type ClusterDocument,
  type CommandDocument,
  type NamedSchema,
} from "../../../shared/endpoints/contract/schema/documents.ts";
import { contractInvalid } from "../../../shared/endpoints/contract/schema/limits.ts";
import { isGoverned } from "../../../shared/endpoints/contract/schema/traits.ts";
import { type Side, schemaChanges } from "./schema-growth.ts";

/** One revision of a cluster. `schema` looks up a closure by digest and throws if it is missing. */
export type ClusterRevision = {
  readonly document: ClusterDocument;
  readonly schema: (closureDigest: string) => SchemaClosure;
};

/** Throws `contract-invalid` with up to eight of the breaking changes. */
export function assertCompatibleCluster(before: ClusterRevision, after: ClusterRevision): void {
  const changes = clusterChanges(before, after);
  if (changes.length === 0) return;
  const summary = changes.slice(0, 8).join("; ");
  throw contractInvalid(
    `${after.document.urn} is not backward compatible with revision ${before.document.revision}: ${summary}`,
    "publish the changed cluster under a new URN version (such as .v2) alongside the old one",
  );
}

/** Lists the breaking changes between two revisions. */
export function clusterChanges(before: ClusterRevision, after: ClusterRevision): string[] {
  const old = before.document;
  const updated = after.document;
  if (old.urn !== updated.urn) return [`${updated.urn} is a different cluster from ${old.urn}`];
  if (canonicalJson(old) === canonicalJson(updated)) return [];
  const changes =
    updated.revision > old.revision ? [] : [`revision ${updated.revision} does not follow ${old.revision}`];
  const compareSchemas = (a: string, b: string, side: Side) => schemaChanges(before.schema(a), after.schema(b), side);
  return [
    ...changes,
    ...namedChanges("attribute", old.attributes, updated.attributes, compareSchemas),
    ...namedChanges("event", old.events, updated.events, compareSchemas),
    ...old.commands.flatMap((command) =>
      commandChanges(
        command,
        updated.commands.find(({ name }) => name === command.name),
        compareSchemas,
      ).map((change) => `${command.name}: ${change}`),
    ),
  ];
}

type CompareSchemas = (before: string, after: string, side: Side) => string[];

function namedChanges(
  kind: string,
  old: readonly NamedSchema[],
  updated: readonly NamedSchema[],
  compareSchemas: CompareSchemas,
): string[] {
  return old.flatMap(({ name, schemaDigest }) => {
    const next = updated.find((candidate) => candidate.name === name);
    const changes = next === undefined ? ["was removed"] : compareSchemas(schemaDigest, next.schemaDigest, "output");
    return changes.map((change) => `${kind} ${name}: ${change}`);
  });
}

/** Fields that callers and grants rely on, and that must not change. */
const IMMUTABLE_FIELDS = ["class", "effect", "targeted", "capability", "action"] as const;

function commandChanges(
  old: CommandDocument,
  updated: CommandDocument | undefined,
  compareSchemas: CompareSchemas,
): string[] {
  if (updated === undefined) return ["was removed"];
  return [
    ...IMMUTABLE_FIELDS.filter((field) => !sameJson(old[field], updated[field])).map(
      (field) => `its ${field} has changed`,
    ),
    ...((old.pool === undefined) === (updated.pool === undefined) ? [] : ["its pool was added or removed"]),
    ...(old.modes ?? []).filter((mode) => !updated.modes?.includes(mode)).map((mode) => `the mode ${mode} was removed`),
    // Governed traits are skipped here, because `nextGovernanceHead` checks them at registration.
    ...(old.traits ?? [])
      .filter(({ urn }) => !isGoverned(urn))
      .filter((trait) => !updated.traits?.some((candidate) => sameJson(candidate, trait)))
      .map(({ urn }) => `the trait ${urn} was removed or changed`),
    // `admissionCeiling` limits the size of a submission.
    ...(["maxBytes", "maxDepth", "maxItems"] as const)
      .filter((limit) => (updated.admissionCeiling?.[limit] ?? 0) < (old.admissionCeiling?.[limit] ?? 0))
      .map((limit) => `its ${limit} has shrunk`),
    ...compareSchemas(old.inputDigest, updated.inputDigest, "input").map((change) => `input ${change}`),
    ...compareSchemas(old.outputDigest, updated.outputDigest, "output").map((change) => `output ${change}`),
  ];
}

function sameJson(a: unknown, b: unknown): boolean {
  return a === undefined || b === undefined ? a === b : canonicalJson(a) === canonicalJson(b);
}
