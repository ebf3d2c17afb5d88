/**
 * Limits how many JSON Schema `$ref`s a validator may follow in a row without descending into the data.
 *
 * Recursion under `properties` or `items` is allowed, because the data is finite. A cycle on the same value would never
 * finish and a long chain slows every validation, so both are rejected before compiling.
 */
import { SchemaLimit, contractInvalid } from "./limits.ts";
import { type SchemaFacts } from "./schema-profile.ts";

/** `documents` is keyed by digest. `regions` maps a subschema's JSON pointer to its `$ref`s that do not descend. */
export function checkRefChains(documents: ReadonlyMap<string, SchemaFacts>): void {
  /** The longest chain from each fully explored location. */
  const longest = new Map<string, number>();

  /** Returns the longest chain from a subschema, reached after `depth` references. A cycle exceeds the limit. */
  const follow = (document: string, pointer: string, depth: number): number => {
    const location = `${document}#${pointer}`;
    let length = longest.get(location);
    if (depth + (length ?? 0) > SchemaLimit.refChain) throw tooLong();
    if (length !== undefined) return length;
    length = 0;
    for (const ref of documents.get(document)?.regions.get(pointer) ?? []) {
      const tailLength = ref.startsWith("#") ? follow(document, ref.slice(1), depth + 1) : follow(ref, "", depth + 1);
      length = Math.max(length, 1 + tailLength);
    }
    longest.set(location, length);
    return length;
  };

  for (const [document, { regions }] of documents) {
    for (const pointer of regions.keys()) follow(document, pointer, 0);
  }
}

function tooLong() {
  return contractInvalid(
    `a reference chain is circular or longer than ${SchemaLimit.refChain} references`,
    "refer to the last schema of the chain directly",
  );
}
