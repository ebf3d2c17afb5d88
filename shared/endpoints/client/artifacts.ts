/**
 * Fetches and caches contract artifacts through the delivery service.
 *
 * Invariants
 * 1. Bytes are cached only if they match the requested digest. Others are still returned, so that the verifier can
 *    report which artifact is wrong.
 * 2. Artifacts are content-addressed, so the cache never goes stale. Its size is limited.
 * 3. Requests made in one event loop turn are batched, up to 32 per call.
 */
import { LRUCache } from "lru-cache";
import { digestOf } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";
import type { FetchArtifact } from "../contract/schema/closure.ts";
import { EndpointName } from "../contract/wire/grammar.ts";
import type { Call } from "./caller.ts";
import { ArtifactsAnswer } from "../contract/registry.ts";
import type { ReadCommand } from "./builtin-digests.ts";

const PER_CALL = 32;
const CACHE_BYTES = 16 * 1024 * 1024;

export type ArtifactsOptions = {
  readonly call: Call;
  readonly deadlineMs: number;
  readonly cacheBytes?: number;
};

type Waiter = { readonly resolve: (bytes: Uint8Array | undefined) => void; readonly reject: (error: unknown) => void };

export function createArtifacts({ call, deadlineMs, cacheBytes = CACHE_BYTES }: ArtifactsOptions): FetchArtifact {
  const cache = new LRUCache<string, Uint8Array>({
    maxSize: cacheBytes,
    sizeCalculation: ({ byteLength }) => Math.max(1, byteLength),
  });
  const inFlight = new Map<string, Promise<Uint8Array | undefined>>();
  let queue = new Map<string, Waiter>();

  const flush = (): void => {
    const batch = [...queue];
    queue = new Map();
    for (let offset = 0; offset < batch.length; offset += PER_CALL)
      void read(new Map(batch.slice(offset, offset + PER_CALL)));
  };

  /** Repeats the call for artifacts that did not fit in the reply, as long as it makes progress. */
  const read = async (pending: Map<string, Waiter>): Promise<void> => {
    try {
      while (pending.size > 0) {
        const before = pending.size;
        const { artifacts, missing } = await fetchBatch([...pending.keys()]);
        for (const { digest, text } of artifacts) settle(pending, digest, new TextEncoder().encode(text));
        for (const digest of missing) settle(pending, digest, undefined);
        if (pending.size === before) throw noProgressError();
      }
    } catch (thrown) {
      for (const { reject } of pending.values()) reject(thrown);
    }
  };

  const fetchBatch = async (digests: readonly string[]) => {
    const { data } = await call(EndpointName.Delivery, "artifacts" satisfies ReadCommand, { digests }, { deadlineMs });
    const reply = ArtifactsAnswer.safeParse(data);
    if (!reply.success) throw noProgressError();
    return reply.data;
  };

  const settle = (pending: Map<string, Waiter>, digest: string, bytes: Uint8Array | undefined): void => {
    const waiter = pending.get(digest);
    if (waiter === undefined) return;
    pending.delete(digest);
    if (bytes !== undefined && digestOf(bytes) === digest) cache.set(digest, bytes);
    waiter.resolve(bytes);
  };

  return (digest) => {
    const cached = cache.get(digest);
    if (cached !== undefined) return Promise.resolve(cached);
    const running = inFlight.get(digest);
    if (running !== undefined) return running;
    if (queue.size === 0) setImmediate(flush);
    const promise = new Promise<Uint8Array | undefined>((resolve, reject) => {
      queue.set(digest, { resolve, reject });
    }).finally(() => inFlight.delete(digest));
    inFlight.set(digest, promise);
    return promise;
  };
}

function noProgressError(): CotalError {
  return new CotalError(ErrorCode.Internal, "the delivery service returned none of the requested artifacts", {
    next: "check that the services and this client are the same version",
  });
}
