/** The connections, keys and settings that the provisioner's commands use for one space. */
import type { Cleaner } from "./retention/cleaner.ts";
import type { NatsConnection } from "@nats-io/transport-node";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import type { StoredEntry } from "../../shared/core/broker/storage/reads.ts";
import type { Writer } from "../../shared/core/broker/storage/write.ts";
import type { Settle, WithdrawAccepted } from "../../shared/identity/server/lifecycle/obligations.ts";
import type { RegistrationLedger } from "../../shared/identity/server/instances/types.ts";
import type { LedgerStore } from "../../shared/identity/server/store.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { SpaceNames } from "../../shared/core/contract/names.ts";
import type { Principal, RandomBytes } from "../../shared/core/contract/principals.ts";
import type { SpaceSubjects } from "../../shared/core/contract/subjects.ts";
import type { SpaceSettings } from "../../shared/core/contract/space-settings.ts";
import type { InstanceLogin } from "../../shared/identity/rows/logins.ts";
import type { Buckets } from "../../shared/endpoints/server/token-buckets.ts";
import type { SigningKey } from "../../shared/core/keys/keys.ts";
import type { ProvisionerKeys } from "./keys.ts";
import type { AuthorityFamily } from "../../shared/identity/rows/endpoints.ts";
import type { StepAnswer, StepArgs } from "../../shared/user-services/contract/commands.ts";
import type { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import type { BuiltinPublisher } from "./endpoints/builtin-publisher.ts";
import type { CommitLog } from "./endpoints/commit-log.ts";

export type GateReader = (uid: string) => Promise<StoredEntry | undefined>;

/** What minting and retiring need. Available only in a static space. */
export type Authority = {
  readonly keys: ProvisionerKeys;
  readonly ledger: LedgerStore;
  readonly settleObligation?: Settle;
  readonly withdrawPoolItems?: WithdrawAccepted;
  /** Reads a raw gate row over the ledger connection, because `SpaceContext.store` may not read that bucket. */
  readonly gate: GateReader;
  /** Closes a principal's connections. Returns whether the delivery service confirmed that. */
  readonly endConnections: (who: Principal) => Promise<boolean>;
  /** Opens a connection that can delete only this lifecycle's resources. */
  readonly cleaner: (target: {
    readonly principal: { readonly owner: string; readonly actor: string };
    readonly uid: string;
  }) => Promise<Connection>;
};

/** What registering a custom endpoint needs in an authenticated space. */
export type Registration = {
  readonly ledger: RegistrationLedger;
  /** Records the actor that hosts the instance. With sign-in, returns a JWT that logs in through the auth callout. */
  readonly recordLogin: (login: InstanceLogin) => Promise<string | undefined>;
  /** Has the auth service run a ledger step of a user-owned service. Present only with sign-in. */
  readonly serviceStep?: (args: StepArgs) => Promise<StepAnswer>;
  /** Set if `ledger` acts on an instance authority of this family. */
  readonly family?: AuthorityFamily;
  /** The front account's public key. */
  readonly accountKey: string;
  readonly signer: SigningKey;
  /** Lifetime of an endpoint instance's credential. */
  readonly lifeSeconds: number;
  /** Converts user input to an owner token. A static space also accepts a label such as `acme`. */
  readonly ownerOf: (text: string) => string;
};

export type SpaceContext = {
  readonly space: string;
  readonly names: SpaceNames;
  readonly subjects: SpaceSubjects;
  readonly store: NatsConnection;
  readonly writer: Writer;
  /** Orders what instances commit against their takeovers: goals and results, and records and checkpoints. */
  readonly commits: Readonly<Record<"results" | "state", CommitLog>>;
  readonly builtins: BuiltinPublisher;
  readonly settings: SpaceSettings;
  /** The setting `COTAL_STRICT`. */
  readonly isStrict?: boolean;
  readonly authority: Authority | undefined;
  readonly registration: Registration | undefined;
  /** Reads actors' grants, which `store` may not. Absent in an open space. */
  readonly grants?: Pick<LedgerStore, "read"> | undefined;
  /** Limits the rate of registrations per owner. */
  readonly registrations: Buckets;
  /** Returns a daemon's principal in this space. */
  readonly daemon: (name: EndpointName) => Principal;
  /** Opens a connection for one history purge. An open space needs none. */
  readonly purger: (() => Promise<Connection>) | undefined;
  readonly cleaner: Cleaner;
  /** Opens a connection that may create one manager's transfer bucket. Absent in an open space. */
  readonly transferCreator?: (instanceId: string) => Promise<Connection>;
  readonly replicas: 1 | 3;
  /** Epoch milliseconds. */
  readonly now: () => number;
  readonly random: RandomBytes;
};

/** Throws `failed-precondition` in an open space. */
export function grantsOf({ grants }: Pick<SpaceContext, "grants">): Pick<LedgerStore, "read"> {
  if (grants !== undefined) return grants;
  throw wrongMode("an open space does not record lifecycles", "skip the check");
}

/** Throws `failed-precondition` unless the space uses static credentials. */
export function staticAuthority(context: SpaceContext): Authority {
  const { authority, settings } = context;
  if (authority !== undefined) return authority;
  if (settings.auth === "open") {
    throw wrongMode("this space is open: it has no credentials", "connect without one: cotal send, tail, … --as ACTOR");
  }
  throw wrongMode("this space uses sign-in and does not issue static credentials", "sign in instead: cotal login");
}

function wrongMode(message: string, next: string): CotalError {
  return notExecuted(ErrorCode.FailedPrecondition, message, next);
}
