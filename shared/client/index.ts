/**
 * The Cotal SDK. Call `connect` to open an agent's session in a space.
 *
 * ```ts
 * const session = await connect({ servers: ["127.0.0.1:4222"], credentials: { kind: "static", file: "alice.creds" } });
 * await session.join("general");
 * await session.send("general", "hello");
 * for await (const item of session.inbox()) console.log(item.kind, item.from.id, item.text);
 * ```
 *
 * Every failure is a `CotalError`. Its `code` classifies the failure, `outcome` says whether the operation took
 * effect, and `next` suggests what to do.
 */
export { connect } from "./session/session.ts";
export type {
  Asked,
  AskedRequest,
  HistoryOptions,
  ListenOptions,
  Me,
  OwnMessage,
  Pending,
  Proofs,
  Sent,
  Session,
  Trace,
  Waiting,
} from "./session/types.ts";
export { DEFAULT_LIMITS, type Limits, type SessionOptions } from "./session/options.ts";
export type {
  AgentCredentials,
  BearerCredentials,
  Credentials,
  LocalCredentials,
  SessionCredentials,
  UserCredentials,
} from "./auth/identity.ts";
export { type ChatSession, type ChatSessionOptions, openChatSession } from "./auth/chat-session.ts";
export { type DmReader, type DmReaderOptions, openDmReader } from "./inbox/dm-reader.ts";
export { type DirectMessagePage, readDirectMessages } from "./inbox/dm-history.ts";
export { managedAgent } from "./auth/managed-agent.ts";
export type { ExchangeAt } from "./auth/exchange.ts";
export type { AgentView, AskedView } from "../protocol/api/exchange-shapes.ts";
export type { Content, MessageOptions } from "./publish/compose.ts";
export { type Audience, AudienceReason, type Destination } from "../protocol/api/recipients-shapes.ts";
export { describeAudience } from "./publish/audience.ts";
export { describeNotice, peerLabel } from "./publish/peer-label.ts";
export { resolveRecipient } from "./publish/recipient.ts";
export type { AskItem, ChatItem, DmItem, InboxItem, Notice } from "./inbox/item.ts";
export type { Handler, Handling, Inbox } from "./inbox/inbox.ts";
export type { Reach } from "./channels/reach.ts";
export type { JoinOptions, Joined, Replayed } from "./channels/channel-state.ts";
export type { SessionEvent, SessionStats } from "./session/events.ts";
export type { CardOptions, PresenceChange } from "./presence/presence.ts";
export type { RosterChange, RosterWatch } from "./presence/roster.ts";
export {
  type ChannelMembers,
  type ChannelReached,
  readChannelMembers,
  readChannelReached,
} from "./channels/members.ts";
export { type Approval, type Approvals, approvalId, approvalsOf } from "./checkpoints/approvals.ts";
export type { Checkpoint } from "../protocol/api/checkpoint-shapes.ts";
export { type WatchOptions, watchEvents, watchRecords } from "./watch/watch.ts";
export type { EndpointRecord, RecordChange, WatchedEvent } from "../protocol/api/record-shapes.ts";
export type { Call, CallResult } from "./rpc/caller.ts";
export type { Goal, GoalFilter, GoalResumption, Goals, SubmitOptions } from "./goals/types.ts";
export type { GoalEvent, GoalStatus } from "../protocol/api/goal-shapes.ts";
export type { CallTarget } from "./rpc/call-target.ts";
export type { CommandOptions, EndpointClient, RepeatOptions, ScatterOptions } from "./rpc/endpoint-client.ts";
export type { Expected, InstanceAnswer, Scattered } from "./rpc/scatter.ts";
export type { ReconnectPolicy } from "../broker/connection/connect.ts";
export { CotalError, ErrorCode, Outcome } from "../protocol/base/errors.ts";
export { Plane } from "../protocol/base/subjects.ts";
export { parseJoinLink, formatJoinLink, type JoinLink } from "../protocol/chat/join-link.ts";
export { type Part, text, verifyArtifact } from "../protocol/chat/parts.ts";
export type { RosterEntry } from "../protocol/chat/presence.ts";
export type { AnycastStatus } from "../protocol/chat/anycast.ts";
export type { TakeCause } from "./tasks/take-causes.ts";
export type { LivenessGrade } from "../protocol/chat/liveness.ts";
export type { SpaceSettings } from "../protocol/chat/space-settings.ts";
