/**
 * Checks that a document uses only the supported subset of JSON Schema, and collects its references and patterns.
 *
 * Invariants
 * 1. A reference is `#`, `#/<pointer>` or `#<anchor>` within the document, or the digest of a whole artifact. URLs are never fetched.
 * 2. A pointer must name a visited subschema, so it cannot reach plain data or an inherited property.
 */
import { type Json } from "../../../core/contract/canonical.ts";
import { DIGEST } from "../../../core/contract/grammar.ts";
import { keepStart } from "../../../core/contract/shorten.ts";
import { isMap, keyword, schemasUnder } from "./keywords.ts";
import { contractInvalid } from "./limits.ts";

const DRAFT = "https://json-schema.org/draft/2020-12/schema";

/** An escaped `%` or `/` is excluded, because validators disagree about when to decode it. */
const LOCAL = /^(?!.*%2[5f])#(?:\/[\w.$~!&'()*+,;=:@?%-]+)*$/i;
const ANCHOR = /^#[A-Za-z_]/;
/** A short reference to an anchor costs as much to follow as its pointer. */
const MAX_ANCHOR_POINTER = 512;

export type SchemaFacts = {
  /**
   * Maps each subschema's pointer (`""` is the root) to the `$ref`s that apply to the same value as the subschema: its
   * own, and those under keywords such as `allOf`, but not under `properties`. `ref-chains.ts` checks them for cycles.
   */
  readonly regions: ReadonlyMap<string, readonly string[]>;
  /** Digests of the artifacts it refers to. */
  readonly artifacts: ReadonlySet<string>;
  /** Maps `#<anchor>` to the equivalent `#/<pointer>`. */
  readonly anchors: ReadonlyMap<string, string>;
  /** Each pattern, with the pointer of a subschema that uses it. */
  readonly patterns: ReadonlyMap<string, string>;
};

/** Throws `contract-invalid` if the document is outside the supported subset. */
export function inspectSchema(document: Json): SchemaFacts {
  const regions = new Map<string, readonly string[]>();
  const artifacts = new Set<string>();
  const patterns = new Map<string, string>();
  const pointers: string[] = [];
  const anchors = new Map<string, string>();

  /** Validates a subschema recursively and returns its entry in `regions`. */
  const visit = (schema: Json, pointer: string): readonly string[] => {
    const refs: string[] = [];
    regions.set(pointer, refs);
    if (typeof schema === "boolean") return refs;
    if (!isMap(schema)) throw invalidSchema(pointer, "is not an object or boolean, or has an unsafe property name");
    for (const [name, keywordValue] of Object.entries(schema)) {
      const definition = keyword(name);
      const keywordPath = `${pointer}/${name}`;
      if (definition === undefined) throw invalidSchema(keywordPath, "is not a supported keyword");
      if (!definition.fits(keywordValue)) throw invalidSchema(keywordPath, "has an invalid value");
      for (const [suffix, inner] of schemasUnder(definition, keywordValue)) {
        const found = visit(inner, `${keywordPath}${suffix}`);
        if (definition.inPlace) refs.push(...found);
      }
      if (name === "$schema" && (pointer !== "" || keywordValue !== DRAFT))
        throw invalidSchema(keywordPath, `is not ${DRAFT} at the root`);
      if (name === "$id" && pointer !== "") throw invalidSchema(keywordPath, "is allowed only at the root");
      if (name === "$anchor") addAnchor(`#${keywordValue as string}`, pointer);
      if (name === "pattern" && typeof keywordValue === "string") patterns.set(keywordValue, pointer);
      if (name === "patternProperties" && isMap(keywordValue))
        for (const pattern of Object.keys(keywordValue)) patterns.set(pattern, pointer);
      if (name === "$ref" && typeof keywordValue === "string") refs.push(reference(keywordValue, keywordPath));
    }
    return refs;
  };

  const addAnchor = (anchor: string, pointer: string): void => {
    if (anchors.has(anchor)) throw invalidSchema(pointer, "repeats an $anchor");
    const ref = `#${encodeURI(pointer)}`;
    if (ref.length > MAX_ANCHOR_POINTER || !LOCAL.test(ref))
      throw invalidSchema(pointer, "has an $anchor, but no short and plain pointer");
    anchors.set(anchor, ref);
  };

  const reference = (ref: string, keywordPath: string): string => {
    if (DIGEST.test(ref)) {
      artifacts.add(ref);
      return ref;
    }
    const decoded = ANCHOR.test(ref) ? ref : decodeLocalRef(ref);
    if (decoded === undefined) {
      throw invalidSchema(keywordPath, "is neither # with a plain pointer nor the digest of an artifact");
    }
    pointers.push(decoded);
    return decoded;
  };

  visit(document, "");
  const resolve = (ref: string): string => decodeLocalRef(anchors.get(ref) ?? "") ?? ref;
  if (anchors.size > 0) for (const [pointer, refs] of regions) regions.set(pointer, refs.map(resolve));
  for (const ref of pointers.map(resolve)) {
    if (!regions.has(ref.slice(1)))
      throw invalidSchema(ref.slice(1), "is referenced but is not a schema in this document");
  }
  return { regions, artifacts, anchors, patterns };
}

function decodeLocalRef(ref: string): string | undefined {
  try {
    return LOCAL.test(ref) ? decodeURIComponent(ref) : undefined;
  } catch {
    return undefined;
  }
}

function invalidSchema(pointer: string, problem: string) {
  return contractInvalid(`the schema at ${JSON.stringify(keepStart(`#${pointer}`, 200))} ${problem}`);
}
