/** An LRU cache of compiled schemas, limited by count and size so that untrusted contracts cannot exhaust memory. */
import { LRUCache } from "lru-cache";
import { type SchemaClosure } from "./closure.ts";
import { type CompiledSchema, compileClosure } from "./compile.ts";
import { SchemaLimit } from "./limits.ts";

export type Validators = {
  /** Returns the compiled schema. Throws `contract-invalid` if compilation exceeds its budget. */
  of(closure: SchemaClosure): CompiledSchema;
  readonly size: number;
};

export function createValidators(): Validators {
  const cache = new LRUCache<string, CompiledSchema>({
    max: SchemaLimit.compiled,
    maxSize: SchemaLimit.compiledBytes,
    sizeCalculation: ({ weight }) => weight,
  });
  return {
    of(closure) {
      const cached = cache.get(closure.digest);
      if (cached !== undefined) return cached;
      const compiled = compileClosure(closure);
      cache.set(closure.digest, compiled);
      return compiled;
    },
    get size() {
      return cache.size;
    },
  };
}
