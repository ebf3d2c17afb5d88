/**
 * Asks the provisioner which commands a caller may use (its "trusted view"), so that `describe` lists only those.
 *
 * Invariants
 * 1. Permissions come from the ledger and the caller's identity from the subject, never from the request body.
 * 2. If the lookup fails, `describe` is `unavailable`. It never falls back to a full or empty list.
 * 3. Results are cached per caller for one second, in a bounded cache. Concurrent lookups of one caller are merged.
 * 4. A caller with a `generation` gets no view: its permissions are in an issuance, and that lookup is not implemented.
 */
import { LRUCache } from "lru-cache";
import { type Call, callBuiltin } from "../../endpoints/client/caller.ts";
import { type CotalError, toCotalError } from "../../core/contract/errors.ts";
import { dotForm, type Caller } from "../../core/contract/principals.ts";
import type { Contract } from "../../endpoints/contract/schema/contract.ts";
import type { TrustedView } from "../../endpoints/contract/schema/descriptor.ts";
import { type Capability, grantsCommand, parseCapability } from "../../endpoints/contract/wire/capabilities.ts";
import { type CallerViewAnswer, type CallerViewArgs } from "../../endpoints/contract/caller-view.ts";
import { AuthzMode } from "../../endpoints/contract/wire/grammar.ts";
import type { ServiceView } from "../../user-services/contract/commands.ts";
import { PROVISIONER_CLUSTER } from "../../spaces/contract/provisioner.ts";
import { WorkerCommand, workerEndpointsOf } from "../../pools/contract/subjects.ts";

export type TrustedViewOptions = {
  /** Calls as the actor that hosts the endpoint, because the instance's own credential cannot send requests. */
  readonly call: Call;
  readonly endpoint: string;
  readonly contract: Pick<Contract, "commands">;
  /** Used instead of the provisioner's `caller-view` command. A user-owned service sets it. */
  readonly read?: (caller: CallerViewArgs["caller"]) => Promise<ServiceView>;
  /** Timeout of one lookup. */
  readonly deadlineMs?: number;
  /** Called when a lookup fails. */
  readonly onFault?: (error: CotalError) => void;
  /** Monotonic milliseconds. */
  readonly now?: () => number;
};

/** Resolves to `undefined` if the view is unavailable (invariants 2 and 4), or too many lookups are running. */
export type ViewOf = (caller: Caller) => Promise<TrustedView | undefined>;

const DEADLINE_MS = 2000;
const CACHE_TTL_MS = 1000;
const MAX_CACHED = 1024;
const MAX_CONCURRENT_LOOKUPS = 256;

type CacheEntry = { readonly view: TrustedView; readonly at: number };

export function trustedView(options: TrustedViewOptions): ViewOf {
  const { call, endpoint, deadlineMs = DEADLINE_MS, onFault, now = () => performance.now() } = options;
  const cache = new LRUCache<string, CacheEntry>({ max: MAX_CACHED });
  const lookups = new Map<string, Promise<TrustedView | undefined>>();

  const callerView = (caller: CallerViewArgs["caller"]): Promise<CallerViewAnswer> =>
    callBuiltin(call, PROVISIONER_CLUSTER, "caller-view", { endpoint, caller }, { deadlineMs });
  const { read = callerView } = options;

  const lookUp = async (
    key: string,
    { principal: { owner, actor }, uid }: Caller,
  ): Promise<TrustedView | undefined> => {
    // The cache entry's age counts from the request, not from the reply.
    const at = now();
    try {
      const view = viewFromCapabilities(options, await read({ owner, actor, uid }));
      cache.set(key, { view, at });
      return view;
    } catch (thrown) {
      onFault?.(toCotalError(thrown));
      return undefined;
    }
  };

  return (caller) => {
    if (caller.generation !== undefined) return Promise.resolve(undefined);
    const key = `${dotForm(caller.principal)}.${caller.uid}`;
    const cached = cache.get(key);
    if (cached !== undefined && now() - cached.at < CACHE_TTL_MS) return Promise.resolve(cached.view);
    cache.delete(key);
    const pending = lookups.get(key);
    if (pending !== undefined) return pending;
    if (lookups.size >= MAX_CONCURRENT_LOOKUPS) return Promise.resolve(undefined);
    const lookup = lookUp(key, caller).finally(() => lookups.delete(key));
    lookups.set(key, lookup);
    return lookup;
  };
}

type EndpointCapability = Extract<Capability, { kind: "endpoint" }>;

/** Without `any-target`, a capability lets a caller act only on itself or on other actors of its owner. */
const ALLOWED_MODES: ReadonlySet<AuthzMode> = new Set([
  AuthzMode.Self,
  AuthzMode.Owner,
  AuthzMode.Child,
  AuthzMode.Ledger,
]);

function viewFromCapabilities(
  { endpoint, contract }: TrustedViewOptions,
  { capabilities, anyTarget = false, commands = [], exactCommands = [] }: ServiceView,
): TrustedView {
  // `null` means an open space, which has no access control.
  if (capabilities === null) return { admits: () => true };
  const granted = capabilities
    .map(parseCapability)
    .filter(
      (capability): capability is EndpointCapability =>
        capability?.kind === "endpoint" && capability.endpoint === endpoint,
    );
  return {
    admits: (command, mode) => {
      if (command === WorkerCommand.Lease || command === WorkerCommand.Commit)
        return workerEndpointsOf(capabilities).includes(endpoint);
      const document = contract.commands.get(command)?.document;
      if (document === undefined) return false;
      const isGranted = granted.some((held) => grantsCommand(held, { command, capability: document.capability }));
      if (mode === AuthzMode.Exact) return exactCommands.includes(command);
      if (mode === AuthzMode.Any) return isGranted && anyTarget;
      if (mode !== undefined && !ALLOWED_MODES.has(mode)) return false;
      // The owner of a user-owned service can allow commands without a capability.
      return isGranted || commands.includes(command);
    },
  };
}
