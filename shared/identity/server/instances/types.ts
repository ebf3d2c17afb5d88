/**
 * The ledger interface for endpoint registration, and its dependencies (§13.1). "Serving" here means running an
 * endpoint instance, not signed commands over HTTP.
 */
import type { Principal, RandomBytes } from "../../../core/contract/principals.ts";
import type { AuthorityFamily, EndpointCredentialRow } from "../../rows/endpoints.ts";
import type { InstanceLoginRow } from "../../rows/logins.ts";
import type { GatePage, HeldEndpointGates } from "./frozen-gates.ts";
import type { LedgerStore } from "../store.ts";

export type RegistrationLedgerDeps = {
  readonly ledger: LedgerStore;
  readonly space: string;
  /** Identity key of the account that clients connect to. */
  readonly accountKey: string;
  /** Throws until these credentials are confirmed unusable and their holder disconnected. */
  readonly barrier: (
    holder: Principal,
    revoked: readonly EndpointCredentialRow[],
    login?: InstanceLoginRow,
  ) => Promise<void>;
  /** Reads a page of instance gates from the leader. */
  readonly gatePage: (cursor: number | undefined) => Promise<GatePage>;
  /** Epoch milliseconds. */
  readonly now: () => number;
  readonly random: RandomBytes;
};

export type AssignRequest = {
  readonly endpoint: string;
  readonly owner: string;
  readonly by: Principal;
  readonly claimReference?: string | undefined;
};

export type BeginRequest = {
  readonly endpoint: string;
  /** The caller, who must own the endpoint name. */
  readonly owner: string;
  /** The public key of the process that will serve. */
  readonly userKey: string;
  /** The instance to take over. Omit it to create a new one. */
  readonly instanceId?: string | undefined;
  /** The kind of instance authority. It must match the gate's, so that no kind can take over another's instance. */
  readonly family?: AuthorityFamily;
};

/** An instance whose gate stays frozen until its registration is written. */
export type PendingRegistration = {
  readonly instanceId: string;
  /** Identifies the operation that froze the gate. Only that operation may open it. */
  readonly opId: string;
  /** The epoch that `open` will set. */
  readonly epoch: number;
};

export type OpenRequest = PendingRegistration & { readonly endpoint: string; readonly registrationRevision: number };

export type ServeCredentialRequest = {
  readonly endpoint: string;
  readonly owner: string;
  readonly instanceId: string;
  readonly epoch: number;
  readonly userKey: string;
  /** Unix seconds. */
  readonly expires: number;
};

/** Implemented by the service that writes the ledger. Every call is idempotent. */
export type RegistrationLedger = {
  /** Assigns a name to an owner. Throws `already-exists` if it has another owner. */
  readonly assign: (request: AssignRequest) => Promise<void>;
  /** Freezes the instance's gate. Throws `permission-denied` unless the caller owns the name. */
  readonly begin: (request: BeginRequest) => Promise<PendingRegistration>;
  /** Opens the gate that `begin` froze. `registrationRevision` is the KV revision of the instance's spec row. */
  readonly open: (request: OpenRequest) => Promise<void>;
  /** Records the instance's credential. Throws `expired` if the epoch is not current. */
  readonly enter: (request: ServeCredentialRequest) => Promise<void>;
  /** Lists frozen gates, one page of gates at a time. */
  readonly held: (cursor: number | undefined) => Promise<HeldEndpointGates>;
};
