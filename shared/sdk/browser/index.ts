/**
 * Messaging in a web page, as `cotal-client/browser`. It is the same session as in Node. The build
 * (`scripts/client/browser.ts`) swaps the modules that need Node for those in `replacements`.
 */
export { type BrowserSessionOptions, connect } from "./connect.ts";
export { localSpace } from "./local-space.ts";
export type * from "../index.ts";
export { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
export { ProbedService } from "../../core/contract/subjects.ts";
export { openChatSession } from "../../identity/client/chat-session.ts";
export { formatJoinLink, parseJoinLink } from "../../identity/contract/join-link.ts";
export { readChannelMembers, readChannelReached } from "../../messaging/client/channels/members.ts";
export { readDirectMessages } from "../../messaging/client/inbox/dm-history.ts";
export { DEFAULT_LIMITS } from "../../messaging/client/limits.ts";
export { listPeople } from "../../messaging/client/presence/people.ts";
export { describeAudience } from "../../messaging/client/publish/audience.ts";
export { describeNotice, peerLabel } from "../../messaging/client/publish/peer-label.ts";
export { resolveRecipient } from "../../messaging/client/publish/recipient.ts";
export { text, verifyArtifact } from "../../messaging/contract/parts.ts";
export { AudienceReason } from "../../messaging/contract/recipients-shapes.ts";
