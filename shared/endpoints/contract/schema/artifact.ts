/**
 * An artifact is a JSON document in canonical form (RFC 8785), identified by the SHA-256 of those bytes.
 *
 * Invariants
 * 1. An artifact's text is always canonical, within the limits, and matches its digest.
 * 2. Fetched bytes are always verified. A wrong digest, non-canonical text or a duplicate key causes
 *    `contract-mismatch`.
 */
import { type Json, canonicalJson, digestOf } from "../../../core/contract/canonical.ts";
import { CotalError, ErrorCode } from "../../../core/contract/errors.ts";
import { DIGEST } from "../../../core/contract/grammar.ts";
import { SchemaLimit, contractInvalid } from "./limits.ts";

export type Artifact = {
  /** `sha256:<hex>`. */
  readonly digest: string;
  /** Canonical JSON, published as UTF-8. */
  readonly text: string;
  readonly bytes: number;
  /** The parsed document. It is shared and must not be modified. */
  readonly value: Json;
};

export function artifactOf(document: unknown): Artifact {
  if (nestsDeeper(document, SchemaLimit.nesting)) throw tooDeep();
  return build(canonical(document));
}

/** Verifies fetched bytes against their digest and parses them. */
export function readArtifact(digest: string, bytes: Uint8Array): Artifact {
  if (!DIGEST.test(digest)) throw contractInvalid("invalid artifact digest");
  if (bytes.byteLength > SchemaLimit.documentBytes) throw tooLarge(bytes.byteLength);
  if (digestOf(bytes) !== digest) throw artifactMismatch(digest, "inconsistent with its digest");
  const document = parse(bytes);
  if (document === undefined) throw contractInvalid(`the artifact ${digest} is not a JSON document`);
  if (nestsDeeper(document.value, SchemaLimit.nesting)) throw tooDeep();
  const artifact = build(canonical(document.value));
  if (artifact.digest !== digest) throw artifactMismatch(digest, "not in its canonical form");
  return artifact;
}

/** Creates the `contract-mismatch` error for a missing or altered artifact. */
export function artifactMismatch(digest: string, problem: string): CotalError {
  return new CotalError(ErrorCode.ContractMismatch, `the artifact ${digest} is ${problem}`, {
    next: "do not use this contract: a stored artifact was changed or lost",
  });
}

/** Whether arrays and objects are nested more than `limit` levels deep. */
function nestsDeeper(value: unknown, limit: number): boolean {
  if (typeof value !== "object" || value === null) return false;
  return limit === 0 || Object.values(value).some((member) => nestsDeeper(member, limit - 1));
}

function build(text: string): Artifact {
  const bytes = Buffer.byteLength(text);
  if (bytes > SchemaLimit.documentBytes) throw tooLarge(bytes);
  return { digest: digestOf(text), text, bytes, value: JSON.parse(text) as Json };
}

function canonical(document: unknown): string {
  try {
    return canonicalJson(document, "document");
  } catch (thrown) {
    throw contractInvalid("a contract document contains a non-JSON value", undefined, thrown);
  }
}

function parse(bytes: Uint8Array): { readonly value: unknown } | undefined {
  try {
    return { value: JSON.parse(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes)) };
  } catch {
    return undefined;
  }
}

function tooLarge(bytes: number): CotalError {
  return contractInvalid(
    `a document of ${bytes} bytes is over the limit of ${SchemaLimit.documentBytes}`,
    "split it: a schema may refer to other artifacts by digest",
  );
}

function tooDeep(): CotalError {
  return contractInvalid(
    `a document nests deeper than ${SchemaLimit.nesting}`,
    "move nested schemas to $defs and refer to them with $ref",
  );
}
