/**
 * Fetches, verifies and caches endpoint descriptors and command contracts.
 *
 * Invariants
 * 1. A descriptor is used only after its protocol version is checked, and a command only after its artifacts match
 *    their digests.
 * 2. Contracts are cached with the registration they came from, in a bounded cache, and dropped on a contract mismatch.
 *    A cached descriptor that lacks a command is fetched again before reporting "not found", because permission may
 *    have been granted since.
 * 3. Concurrent lookups share one request.
 * 4. Every error has the outcome "not executed", because the command itself was never sent.
 * 5. The first lookup uses whichever instance answers. The newest revision is searched for only if that lacks the command,
 *    after `forget`, and to list the commands.
 */
import { LRUCache } from "lru-cache";
import { upToEntries } from "../../core/cache-limit.ts";
import { hedge } from "../../core/async/hedge.ts";
import { withTimeout } from "../../core/async/wait.ts";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import { type FetchArtifact, Manifest } from "../contract/schema/closure.ts";
import { type Descriptor, readDescriptor } from "../contract/schema/descriptor.ts";
import { type ResolvedCommand, resolveCommand } from "../contract/schema/resolve.ts";
import { type Incarnation, isCoreEndpoint } from "../contract/wire/grammar.ts";
import type { ListedEndpoint } from "../contract/registry.ts";
import { type DescribedEndpoint, contractsOf, describeRevisions } from "./revisions.ts";
import { neverSent, callTimeoutError } from "./call-errors.ts";

const MAX_CACHED_ENDPOINTS = 64;
/** The broker sends requests to a dead or frozen instance until it notices. Another instance may answer a repeat. */
const DESCRIBE_HEDGE = { afterMs: 2000, attempts: 5 };

export type { DescribedEndpoint };

/** A verified command contract and the incarnation that described it. */
export type VerifiedCommand = ResolvedCommand & {
  readonly by: Incarnation;
  readonly registrationRevision: number;
  /** Whether instances with another contract were found, which may refuse this one. */
  readonly hasSeveralRevisions?: boolean;
  /** Digests of published schemas that may reject valid values, so callers must leave validation to the endpoint. */
  readonly approximateSchemas?: readonly string[] | undefined;
};

export type ResolverOptions = {
  /** Calls the endpoint's `describe` command. */
  readonly describe: (endpoint: string) => Promise<{ readonly data: unknown; readonly by: Incarnation }>;
  readonly fetch: FetchArtifact;
  /** Lists registered instances, which shows whether several revisions are running. */
  readonly instancesOf?: (endpoint: string) => Promise<ListedEndpoint[]>;
  readonly maxCached?: number;
  readonly verified?: VerifiedContracts | undefined;
};

/**
 * Commands that have been fetched and verified, for the clients of one space to share. Each client still calls
 * `describe` itself, so it finds only the commands that it may use.
 */
export type VerifiedContracts = {
  get(key: string): ResolvedCommand | undefined;
  set(key: string, command: ResolvedCommand): unknown;
};

export const createVerifiedContracts = (): VerifiedContracts =>
  new LRUCache<string, ResolvedCommand>(upToEntries(MAX_CACHED_ENDPOINTS));

export type Resolver = {
  /** Fetches the descriptor, bypassing the cache. */
  readonly describe: (endpoint: string, deadlineMs: number) => Promise<DescribedEndpoint>;
  readonly command: (endpoint: string, name: string, deadlineMs: number) => Promise<VerifiedCommand>;
  /** Returns the command only if it is already cached. */
  readonly ready: (endpoint: string, name: string) => VerifiedCommand | undefined;
  readonly forget: (endpoint: string) => void;
  /** The registration revision of the cached descriptor, if any. */
  readonly cachedRevision: (endpoint: string) => number | undefined;
};

type CacheEntry = DescribedEndpoint & {
  /** The descriptors of the running revisions, newest first. Empty unless several were registered. */
  readonly revisions: readonly DescribedEndpoint[];
  readonly commands: Map<string, Promise<VerifiedCommand>>;
  /** The resolved entries of `commands`, for synchronous lookup on the hot path. */
  readonly ready: Map<string, VerifiedCommand>;
};

export function createResolver(options: ResolverOptions): Resolver {
  const { describe, maxCached = MAX_CACHED_ENDPOINTS } = options;
  const cache = new LRUCache<string, CacheEntry>(upToEntries(maxCached));
  const running = new Map<string, Promise<CacheEntry>>();
  const forgotten = new Set<string>();

  const describeAny = async (endpoint: string): Promise<DescribedEndpoint> => {
    const { data, by } = await hedge(DESCRIBE_HEDGE, () => describe(endpoint));
    const descriptor = readDescriptor(data);
    if (descriptor.endpoint !== endpoint) {
      throw new CotalError(ErrorCode.ContractMismatch, `${endpoint} describes itself as ${descriptor.endpoint}`, {
        next: "do not call it; report this to the endpoint's operator",
      });
    }
    return { descriptor, by };
  };

  const store = (first: DescribedEndpoint, revisions: readonly DescribedEndpoint[]): CacheEntry => {
    const { descriptor, by } = revisions[0] ?? first;
    const entry: CacheEntry = { descriptor, by, revisions, commands: new Map(), ready: new Map() };
    cache.set(descriptor.endpoint, entry);
    return entry;
  };

  const shared = (key: string, load: () => Promise<CacheEntry>): Promise<CacheEntry> => {
    const existing = running.get(key);
    if (existing !== undefined) return existing;
    const promise = load().finally(() => running.delete(key));
    running.set(key, promise);
    return promise;
  };

  const refresh = (endpoint: string): Promise<CacheEntry> =>
    shared(endpoint, async () => store(await describeAny(endpoint), []));

  const searchRevisions = (endpoint: string, first: CacheEntry): Promise<CacheEntry> =>
    shared(`revisions of ${endpoint}`, async () => {
      // Without the registry, the answer of one instance is the best that there is.
      const instances = (await options.instancesOf?.(endpoint).catch(() => undefined)) ?? [];
      const revisions = await describeRevisions(first, instances, () => describeAny(endpoint));
      forgotten.delete(endpoint);
      return revisions.length > 1 || contractsOf(instances).size > 1 ? store(first, revisions) : first;
    });

  /** Health checks describe the daemons, so that must not depend on the registry. */
  const describeNewest = async (endpoint: string): Promise<CacheEntry> => {
    const entry = await refresh(endpoint);
    return isCoreEndpoint(endpoint) ? entry : searchRevisions(endpoint, entry);
  };

  const commandOf = (endpoint: string, entry: CacheEntry, name: string): Promise<VerifiedCommand> => {
    const cached = entry.commands.get(name);
    if (cached !== undefined) return cached;
    const { descriptor, by } = revisionWith(entry, name) ?? entry;
    const promise = verify(descriptor, name, options).then((resolved) => ({
      ...resolved,
      by,
      registrationRevision: descriptor.registrationRevision,
      hasSeveralRevisions: entry.revisions.length > 0,
      approximateSchemas: descriptor.approximateSchemas,
    }));
    entry.commands.set(name, promise);
    promise.then(
      (resolved) => void entry.ready.set(name, resolved),
      () => {
        // Do not cache failures. They may be transient or get fixed.
        entry.commands.delete(name);
        if (cache.peek(endpoint) === entry) cache.delete(endpoint);
      },
    );
    return promise;
  };

  const find = async (endpoint: string, name: string): Promise<VerifiedCommand> => {
    const existing = cache.get(endpoint);
    const entry = existing !== undefined && revisionWith(existing, name) ? existing : await refresh(endpoint);
    const mayBeOutdated = forgotten.has(endpoint) || revisionWith(entry, name) === undefined;
    return commandOf(endpoint, mayBeOutdated ? await searchRevisions(endpoint, entry) : entry, name);
  };

  return {
    describe: (endpoint, deadlineMs) =>
      failAsNotSent(within(describeNewest(endpoint), `describe ${endpoint}`, deadlineMs)),
    ready: (endpoint, name) => cache.get(endpoint)?.ready.get(name),
    command: (endpoint, name, deadlineMs) =>
      failAsNotSent(within(find(endpoint, name), `the contract lookup for ${endpoint} ${name}`, deadlineMs)),
    forget: (endpoint) => {
      cache.delete(endpoint);
      forgotten.add(endpoint);
    },
    cachedRevision: (endpoint) => cache.peek(endpoint)?.descriptor.registrationRevision,
  };
}

const revisionWith = (entry: CacheEntry, name: string): DescribedEndpoint | undefined =>
  [entry, ...entry.revisions].find(({ descriptor }) => descriptor.commands.some((command) => command.name === name));

async function verify(descriptor: Descriptor, name: string, options: ResolverOptions): Promise<ResolvedCommand> {
  const { fetch, verified } = options;
  // Verification depends on nothing but these parts of the descriptor, and on artifacts that they name by digest.
  const key = JSON.stringify([descriptor.commands.find((command) => command.name === name), descriptor.clusters]);
  const known = verified?.get(key);
  if (known !== undefined) return known;
  void prefetch(descriptor, name, fetch);
  const resolved = await resolveCommand(descriptor, name, fetch);
  verified?.set(key, resolved);
  return resolved;
}

/** Maximum number of artifacts prefetched per schema closure. */
const MAX_PREFETCH = 32;

/**
 * Requests the artifacts that verification will need in parallel, which turns three round trips into one. It only warms
 * the cache: verification checks the results and reports failures.
 */
async function prefetch({ commands, clusters }: Descriptor, name: string, fetch: FetchArtifact): Promise<void> {
  const command = commands.find((candidate) => candidate.name === name);
  if (command === undefined) return;
  const cluster = clusters.find(({ urn }) => urn === command.cluster);
  const closures = [cluster?.digest, command.inputDigest, command.outputDigest].filter(
    (candidate) => candidate !== undefined,
  );
  await Promise.allSettled(
    closures.map(async (digest) => {
      const manifest = Manifest.parse(JSON.parse(new TextDecoder().decode(await fetch(digest))));
      const artifacts = new Set([manifest.root, ...manifest.members.slice(0, MAX_PREFETCH)]);
      await Promise.allSettled([...artifacts].map(fetch));
    }),
  );
}

async function failAsNotSent<T>(pending: Promise<T>): Promise<T> {
  try {
    return await pending;
  } catch (thrown) {
    throw neverSent(toCotalError(thrown));
  }
}

/** Times out this caller only. The lookup continues, because others may be waiting with later deadlines. */
function within<T>(pending: Promise<T>, label: string, deadlineMs: number): Promise<T> {
  return withTimeout(pending, deadlineMs, () => notSentInTime(label, deadlineMs));
}

export function notSentInTime(label: string, deadlineMs: number): CotalError {
  const { code, message } = callTimeoutError(label, deadlineMs);
  return notExecuted(code, message, "the command was not sent; try again, or check the service with cotal doctor");
}
