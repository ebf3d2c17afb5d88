/**
 * Command names of the built-in endpoints, grouped by who may call them.
 *
 * Grants name individual commands, so the broker enforces access (§13.9). A handler can only restrict it further.
 */

import { Scope } from "../../endpoints/contract/wire/views.ts";
import { StateCommand } from "../../checkpoints/contract/commands.ts";

export const ProvisionerCommand = {
  Space: "space",
  Mint: "mint",
  Deprovision: "deprovision",
  DeprovisionComplete: "deprovision-complete",
  ChannelSet: "channel-set",
  LimitsShow: "limits-show",
  LimitsSet: "limits-set",
  LimitsPreview: "limits-preview",
  GroupsSet: "groups-set",
  Check: "check",
  ChannelPurge: "channel-purge",
  HistoryPurge: "history-purge",
  Register: "register",
  EndpointAssign: "endpoint-assign",
  CallerView: "caller-view",
  DaemonCredential: "daemon-credential",
  DaemonEnter: "daemon-enter",
} as const;
export type ProvisionerCommand = (typeof ProvisionerCommand)[keyof typeof ProvisionerCommand];

/** Served by the provisioner: verifies the handle in a request that an endpoint has received. */
export const HANDLE_CHECK = "handle-check";

/** Served by the provisioner. An endpoint checks the signatures of governed traits, and the operator manages them. */
export const TraitCommand = { List: "traits", Add: "trait-add", Check: "trait-check" } as const;

/** Served by the auth service: actor management (§10) and ledger writes on behalf of other daemons. */
export const AuthCommand = {
  ActorGrant: "actor-grant",
  ActorNarrow: "actor-narrow",
  ActorRevoke: "actor-revoke",
  ActorList: "actor-list",
  RetireLifecycle: "retire-lifecycle",
  TakeoverLifecycle: "takeover-lifecycle",
  OperationList: "operation-list",
  /** Records in the ledger the credentials that a daemon has minted for itself. */
  DaemonEnter: "daemon-enter",
  /** Ledger writes for endpoint names and instances. */
  Serving: "serving",
  InstanceLogin: "instance-login",
  Enrol: "enrol",
  ChatOpen: "chat-open",
  DaemonCredential: "daemon-credential",
  AgentEnrol: "agent-enrol",
  AgentResume: "agent-resume",
  AgentTakeover: "agent-takeover",
  AgentRetire: "agent-retire",
  RunAdmit: "run-admit",
  RunLogin: "run-login",
  RunRetire: "run-retire",
} as const;
export type AuthCommand = (typeof AuthCommand)[keyof typeof AuthCommand];

/**
 * Served by the delivery service: durable membership (§7), anycast status (§8.1), delivery status, connection checks
 * and eviction (§13.1), and cleanup after a read ACL is narrowed (§8).
 */
export const DeliveryCommand = {
  EvictPrincipals: "evict-principals",
  PrincipalLiveness: "principal-liveness",
  DurableJoin: "durable-join",
  DurableLeave: "durable-leave",
  DurableList: "durable-list",
  DurablePage: "durable-page",
  AnycastStatus: "anycast-status",
  AnycastCancel: "anycast-cancel",
  AnycastTakes: "anycast-takes",
  AclSwept: "acl-swept",
  Pending: "pending",
  GroupsShow: "groups-show",
  /** Returns the delivery status of the caller's inbox or sent messages. */
  Proof: "proof",
  Members: "members",
  ReloadCreds: "reload-creds",
} as const;
export type DeliveryCommand = (typeof DeliveryCommand)[keyof typeof DeliveryCommand];

/** Mediated reads: the delivery service reads the store on a client's behalf. */
export const ReadCommand = {
  Channels: "channels",
  Roster: "roster",
  Frontier: "frontier",
  History: "history",
  DmHistory: "dm-history",
  OwnDms: "own-dms",
  Artifacts: "artifacts",
  Endpoints: "endpoints",
  Records: "records",
  Watch: "watch",
  Recipients: "recipients",
  Goal: "goal",
  Goals: "goals",
} as const;
export type ReadCommand = (typeof ReadCommand)[keyof typeof ReadCommand];

/** Used by the auth service and the provisioner to disconnect revoked principals. */
export const EVICTION_COMMANDS: readonly DeliveryCommand[] = [
  DeliveryCommand.EvictPrincipals,
  DeliveryCommand.PrincipalLiveness,
];

/** Used by the auth service to make the delivery service load renewed credentials. */
export const RELOAD_COMMANDS: readonly DeliveryCommand[] = [DeliveryCommand.ReloadCreds];

/** Used by observers to list a channel's subscribers and members (§8). */
export const FEED_COMMANDS: readonly DeliveryCommand[] = [DeliveryCommand.Members];

/** Used by agents to track and cancel their anycast requests, and to check that takes are served (§8.1). */
export const ANYCAST_COMMANDS: readonly DeliveryCommand[] = [
  DeliveryCommand.AnycastStatus,
  DeliveryCommand.AnycastCancel,
  DeliveryCommand.AnycastTakes,
];

/** Used by agents to manage their durable memberships (§7) and catch up on their copies. */
export const MEMBER_COMMANDS: readonly DeliveryCommand[] = [
  DeliveryCommand.DurableJoin,
  DeliveryCommand.DurableLeave,
  DeliveryCommand.DurableList,
  DeliveryCommand.DurablePage,
];

/** Used by agents to read the delivery status of their inbox and sent messages. */
export const DELIVERY_STATUS_COMMANDS: readonly DeliveryCommand[] = [DeliveryCommand.Proof];

/** Used by the operator to inspect pending messages and member groups. */
export const OPERATOR_DELIVERY_COMMANDS: readonly DeliveryCommand[] = [
  DeliveryCommand.Pending,
  DeliveryCommand.GroupsShow,
];

/** Used by auth edges to request writes from the instance that holds the authority plane. */
export const EDGE_COMMANDS: readonly AuthCommand[] = [AuthCommand.Enrol, AuthCommand.ChatOpen];

export const OPERATOR_AUTH_COMMANDS: readonly AuthCommand[] = [
  AuthCommand.ActorGrant,
  AuthCommand.ActorNarrow,
  AuthCommand.ActorRevoke,
  AuthCommand.ActorList,
  AuthCommand.RetireLifecycle,
  AuthCommand.TakeoverLifecycle,
  AuthCommand.OperationList,
];

/** Mediated reads available to every agent and observer. */
export const MEMBER_READS: readonly ReadCommand[] = [
  ReadCommand.Channels,
  ReadCommand.Roster,
  ReadCommand.Frontier,
  ReadCommand.History,
  ReadCommand.Artifacts,
  ReadCommand.Endpoints,
  ReadCommand.Records,
  ReadCommand.Watch,
];

/** The provisioner command that lists work pools. */
export const POOLS_COMMAND = "pools";

/** For transcript transfers. The manager serves `Receive`, and the provisioner serves `Bucket`. */
export const TransferCommand = { Receive: "transcript-receive", Bucket: "transfer-bucket" } as const;

/** Mediated reads available to the operator, who cannot read message history. */
export const OPERATOR_READS: readonly ReadCommand[] = [
  ReadCommand.Channels,
  ReadCommand.Roster,
  ReadCommand.Artifacts,
  ReadCommand.Endpoints,
];

/** The reads that the `deployer` view needs to compare a space with its desired configuration (a manifest). */
export const DEPLOYER_READS: readonly ReadCommand[] = [ReadCommand.Channels, ReadCommand.Roster];

/** Provisioner commands available to the operator. */
export const OPERATOR_COMMANDS: readonly ProvisionerCommand[] = [
  ProvisionerCommand.Space,
  ProvisionerCommand.Mint,
  ProvisionerCommand.Deprovision,
  ProvisionerCommand.DeprovisionComplete,
  ProvisionerCommand.ChannelSet,
  ProvisionerCommand.LimitsShow,
  ProvisionerCommand.LimitsSet,
  ProvisionerCommand.LimitsPreview,
  ProvisionerCommand.GroupsSet,
  ProvisionerCommand.Check,
  ProvisionerCommand.ChannelPurge,
  ProvisionerCommand.HistoryPurge,
  ProvisionerCommand.EndpointAssign,
];

/**
 * Granted by the `serve` capability: register or renew an instance (`register` does both), look up a caller's
 * capabilities for the endpoint being served, and store that endpoint's checkpoints and records.
 */
export const SERVE_COMMANDS: readonly string[] = [
  ProvisionerCommand.Register,
  ProvisionerCommand.CallerView,
  StateCommand.Checkpoint,
  StateCommand.Record,
  HANDLE_CHECK,
  TraitCommand.Check,
];

/** Administrative commands. The provisioner serves them on a second connection. */
export const PROVISIONER_ADMIN_COMMANDS: readonly ProvisionerCommand[] = [
  ProvisionerCommand.Mint,
  ProvisionerCommand.Deprovision,
  ProvisionerCommand.DeprovisionComplete,
  ProvisionerCommand.ChannelSet,
  ProvisionerCommand.LimitsShow,
  ProvisionerCommand.LimitsSet,
  ProvisionerCommand.LimitsPreview,
  ProvisionerCommand.GroupsSet,
  ProvisionerCommand.Check,
  ProvisionerCommand.ChannelPurge,
  ProvisionerCommand.HistoryPurge,
  ProvisionerCommand.EndpointAssign,
];

/** Used by a `deployer` to compare a manifest with the space and apply it. */
export const DEPLOYER_COMMANDS: readonly ProvisionerCommand[] = [
  ProvisionerCommand.Space,
  ProvisionerCommand.ChannelSet,
  ProvisionerCommand.Check,
];

/** Manager commands by the scope that grants them (§9). The specification's `slots` is omitted on purpose. */
export const MANAGER_COMMANDS: ReadonlyMap<string, readonly string[]> = new Map([
  [Scope.Spawn, ["spawn", "status", "models", "resolve-cwd", "ps"]],
]);

/** Served by the provisioner. Only the operator may change trust anchors. */
export const AnchorCommand = { List: "anchors", Add: "anchor-add", Revoke: "anchor-revoke" } as const;

/** For user-owned services. Agents call `Service` on the provisioner, which calls `Authority` on the auth service. */
export const ServiceCommand = { Service: "service", Authority: "service-authority" } as const;
