/** Dependencies and helpers shared by the operations on identities. */
import { SYSTEM_CLOCK, retry } from "../../../shared/core/async/retry.ts";
import type { PrincipalConnections } from "../../../shared/core/broker/cluster/principal-connections.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import type { KeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import type { Principal, RandomBytes } from "../../../shared/core/contract/principals.ts";
import type { Executor } from "../ledger/takeover-stage.ts";
import type { ActorRow, ConnectionTuple } from "../../../shared/identity/rows/actors.ts";
import type { ActorIndex } from "./actor-index.ts";
import type { DelegatedActors } from "./delegated-actors.ts";
import type { Liveness } from "./liveness.ts";
import type { ActorPermissions } from "./envelope.ts";
import type { RemotePrimary } from "./remote-primary.ts";
import type { Settle, WithdrawAccepted } from "../../../shared/identity/server/lifecycle/obligations.ts";

/** `auto` creates an actor on its first sign-in. `granted` requires a grant from the operator first. */
export type EnrolPolicy = "auto" | "granted";

export type LedgerPage = {
  readonly rows: readonly {
    readonly key: string;
    readonly seq: number;
    /** Epoch milliseconds by the broker's clock. */
    readonly timeMs: number;
    readonly value: unknown;
  }[];
  readonly cursor?: number;
};

export type AuthorityDeps = {
  readonly space: string;
  readonly ledger: LedgerStore;
  /** Set in a static space, where the provisioner activates and retires every actor but managed agents and runs. */
  readonly isStatic?: boolean | undefined;
  /** The setting `COTAL_STRICT`. */
  readonly isStrict?: boolean | undefined;
  /** Identity key of the account that clients connect to. */
  readonly frontAccount: string;
  /** Whether this process believes that it is the primary (`claim.ts`). */
  readonly isPrimary: () => boolean;
  /** Confirms the claim with a leader read. A stalled process can lose it without noticing. */
  readonly verifyClaim: () => Promise<boolean>;
  /** Identifies this process by the connections named in its claim to be the primary. Throws if it has no claim. */
  readonly executor: () => Executor;
  /** Checks whether a connection in this account is still open. */
  readonly connectionLiveness: (tuple: ConnectionTuple) => Promise<Liveness>;
  /** Describes a server of the cluster that does not answer, if there is one. */
  readonly missingServer: () => Promise<string | undefined>;
  /** Returns a client, if one is available, that forwards requests to the primary. */
  readonly primary: () => RemotePrimary | undefined;
  /** Creates a lifecycle's durable consumers. Idempotent. */
  readonly makeDurables: (who: Principal, uid: string, role: string | undefined) => Promise<void>;
  /** Creates a role's shared queue. Idempotent. */
  readonly makeQueue: (role: string) => Promise<void>;
  /**
   * Disconnects the principal in every lifecycle, if possible, and reports what remains. Call it after new connections
   * are denied, so that `none` is final.
   */
  readonly evictAndVerify: (who: Principal) => Promise<PrincipalConnections>;
  /** Waits briefly for the delivery service to delete message copies that this ACL revision forbids. True if done. */
  readonly waitForCopySweep: (who: Principal, uid: string, revision: number) => Promise<boolean>;
  /** Closes the current connections of a principal that may reconnect. Returns true if that is confirmed. */
  readonly endConnections: (who: Principal) => Promise<boolean>;
  /** Serialises retirements and takeovers per lifecycle UID within this process. */
  readonly lifecycleQueue: KeyedQueue;
  /** Keeps trying to finish a retirement in the background. Without it, only the next primary does that. */
  readonly retireLater?: (lifecycle: Principal & { readonly uid: string }) => Promise<void>;
  /** Deletes a retired lifecycle's resources. Idempotent. */
  readonly removeResources: (who: Principal, uid: string) => Promise<void>;
  /** Rejects undecided work for a retiring lifecycle. If this is unset, such work fails the retirement. */
  readonly settleObligation?: Settle;
  /** Has the provisioner end the pool items that target a retiring lifecycle. */
  readonly withdrawPoolItems?: WithdrawAccepted;
  /** Returns the last sequence of each stream, to be recorded on retirement. */
  readonly frontiers: () => Promise<Readonly<Record<string, number>>>;
  /** Maximum total size of the rows in one response. */
  readonly maxReplyRowBytes: () => number;
  /** Reads a page of rows from the leader, in order of last change. */
  readonly ledgerPage: (bucket: "auth" | "records", filter: string, cursor: number | undefined) => Promise<LedgerPage>;
  /** Returns an owner's active actors that are managed agents or have a parent. */
  readonly delegatedActors: DelegatedActors;
  /** The active actors of all owners. */
  readonly activeActors: ActorIndex;
  /** Throws if the actor's permissions do not fit in a JWT (§9). */
  readonly assertPermissionsFitJwt: (row: ActorRow) => Promise<void>;
  /** True for the space's system owner, which nobody can sign in as. */
  readonly isReservedOwner: (owner: string) => boolean;
  readonly policy: EnrolPolicy;
  /** Permissions of actors created under the `auto` policy. */
  readonly defaults: ActorPermissions;
  /** The `cli` actor of the development issuer's user, if that issuer is enabled. */
  readonly developer?: Principal | undefined;
  /** Maximum number of actors that an owner can create by signing in. */
  readonly actorsPerOwner: number;
  /** Default manager instance for users who do not request one (§10). */
  readonly localManager?: string | undefined;
  /** This process's instance ID, as recorded in lifecycle heads. */
  readonly managerInstance: string;
  /** Epoch milliseconds. */
  readonly now: () => number;
  readonly random: RandomBytes;
};

const MAX_ATTEMPTS = 10;
const BACKOFF = { baseMs: 2, capMs: 40, jitter: 1 };

/** Retries `run` with backoff when it loses a compare-and-set. `run` must be idempotent. */
export function retryLedgerConflicts<T>({ random }: Pick<AuthorityDeps, "random">, run: () => Promise<T>): Promise<T> {
  const clock = { ...SYSTEM_CLOCK, jitter: () => (random(1)[0] ?? 0) / 256 };
  return retry({ retryIf: isConflict, attempts: MAX_ATTEMPTS, delay: BACKOFF, clock }, () => run());
}

/** Throws unless a leader read confirms that this process is the primary. */
export async function assertPrimary({
  isPrimary,
  verifyClaim,
}: Pick<AuthorityDeps, "isPrimary" | "verifyClaim">): Promise<void> {
  if (!isPrimary() || !(await verifyClaim())) throw notPrimary();
}

export function notPrimary(): CotalError {
  return new CotalError(ErrorCode.Unavailable, "this process is not the space's primary auth process", {
    outcome: Outcome.NotExecuted,
    next: "use the instance that holds it (see the auth service's logs or metrics); enrolled actors can still connect here",
    details: [{ kind: NOT_PRIMARY }],
  });
}

const NOT_PRIMARY = "ai.cotal.auth.no-plane";

export function isNotPrimary(error: unknown): boolean {
  return error instanceof CotalError && error.details.some(({ kind }) => kind === NOT_PRIMARY);
}
