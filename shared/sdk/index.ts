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
export type { TraceContext } from "../endpoints/contract/wire/envelope.ts";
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
export type { SessionOptions } from "./session/options.ts";
export type {
  AgentCredentials,
  BearerCredentials,
  Credentials,
  LocalCredentials,
  SessionCredentials,
  UserCredentials,
} from "../identity/client/identity.ts";
export { type ChatSession, type ChatSessionOptions, openChatSession } from "../identity/client/chat-session.ts";
export { type DmReader, type DmReaderOptions, openDmReader } from "../messaging/client/inbox/dm-reader.ts";
export { type DirectMessagePage, readDirectMessages } from "../messaging/client/inbox/dm-history.ts";
export { managedAgent } from "../identity/client/managed-agent.ts";
export type { ExchangeAt } from "../identity/client/exchange.ts";
export type { AgentView, AskedView } from "../identity/contract/exchange.ts";
export type { Content, MessageOptions } from "../messaging/client/publish/compose.ts";
export { type Audience, AudienceReason, type Destination } from "../messaging/contract/recipients-shapes.ts";
export { describeAudience } from "../messaging/client/publish/audience.ts";
export { describeNotice, peerLabel } from "../messaging/client/publish/peer-label.ts";
export { listPeople } from "../messaging/client/presence/people.ts";
export type { Person } from "../identity/rows/people.ts";
export { resolveRecipient } from "../messaging/client/publish/recipient.ts";
export type { AskItem, ChatItem, DmItem, InboxItem, Notice } from "../messaging/client/inbox/item.ts";
export type { Handler, Handling, Inbox } from "../messaging/client/inbox/inbox.ts";
export type { Reach } from "../messaging/client/channels/reach.ts";
export type { JoinOptions, Joined, Replayed } from "../messaging/client/channels/channel-state.ts";
export type { SessionEvent, SessionStats } from "../messaging/client/events.ts";
export type { CardOptions, PresenceChange } from "../messaging/client/presence/presence.ts";
export type { RosterChange, RosterWatch } from "../messaging/client/presence/roster.ts";
export {
  type ChannelMembers,
  type ChannelReached,
  readChannelMembers,
  readChannelReached,
} from "../messaging/client/channels/members.ts";
export type { HeldCall } from "../checkpoints/contract/held-call.ts";
export { type Approval, type Approvals, approvalId, approvalsOf } from "../checkpoints/client/approvals.ts";
export type { Checkpoint } from "../checkpoints/contract/shapes.ts";
export { type WatchOptions, watchEvents, watchRecords } from "../endpoints/client/watch.ts";
export type { EndpointRecord, RecordChange, WatchedEvent } from "../endpoints/contract/records.ts";
export type { Call, CallResult } from "../endpoints/client/caller.ts";
export type { Goal, GoalFilter, GoalResumption, Goals, SubmitOptions } from "../actions/client/types.ts";
export type { GoalEvent, GoalStatus } from "../actions/contract/goal-shapes.ts";
export { openEndpointSession } from "../delegation/client/endpoint-session.ts";
export type { EndpointSession } from "../endpoints/contract/endpoint-session.ts";
export type { CallTarget } from "../endpoints/client/call-target.ts";
export type {
  CommandOptions,
  EndpointClient,
  RepeatOptions,
  ScatterOptions,
} from "../endpoints/client/endpoint-client.ts";
export type { Expected, InstanceAnswer, Scattered } from "../endpoints/client/scatter.ts";
export type { ReconnectPolicy } from "../core/broker/connection/connect.ts";
export { CotalError, ErrorCode, Outcome } from "../core/contract/errors.ts";
export { ProbedService } from "../core/contract/subjects.ts";
export { parseJoinLink, formatJoinLink, type JoinLink } from "../identity/contract/join-link.ts";
export type { FileSource } from "../messaging/client/files/chunks.ts";
export { saveFile, uploadFile } from "../messaging/client/files/disk.ts";
export type { FileTransferOptions, FileUploadOptions, Files } from "../messaging/client/files/files.ts";
export { type ArtifactPart, type Part, text, verifyArtifact } from "../messaging/contract/parts.ts";
export type { RosterEntry, RosterSkill } from "../messaging/contract/presence.ts";
export type { AnycastStatus } from "../messaging/contract/anycast.ts";
export type { TakeCause } from "../messaging/client/takes/take-causes.ts";
export type { LivenessGrade } from "../messaging/contract/liveness.ts";
export type { SpaceSettings } from "../core/contract/space-settings.ts";
export { DEFAULT_LIMITS, type Limits } from "../messaging/client/limits.ts";
export type {
  FileToSend,
  RequestInProgress,
  IncomingRequest,
  RequestAnswer,
  RequestHandler,
  RequestOptions,
  Requests,
  SentRequest,
  ServeOptions,
} from "../requests/client/types.ts";
export type { MadeFor } from "../endpoints/contract/wire/made-for.ts";
export type { ActiveRequest, ActiveRequestHandler } from "./session/types.ts";
export type { Requester } from "../requests/contract/requester.ts";
export type { ReceivedMessage, RequestWork } from "../requests/client/work.ts";
export type { TextChange } from "../requests/client/drafts.ts";
export type { RequestUsage } from "../requests/contract/usage.ts";
export type { AnswerPart, PartDetails } from "../requests/contract/answer-parts.ts";
export type { AnswerJsonSchema, AnswerSchema } from "../requests/contract/answer-schema.ts";
export type { RequestStatus } from "../requests/contract/status.ts";
export type { RequestState, RequestTarget } from "../requests/contract/requests.ts";
