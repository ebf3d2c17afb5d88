/**
 * HTTP request and response schemas for chat sessions (§10).
 *
 * Requests are strict: only the service may choose the owner, actor, UID, scope, view or profile. Responses allow
 * unknown fields for forward compatibility.
 */
import { z } from "zod";
import {
  CHAT_ACTOR,
  DERIVED_OWNER_TOKEN,
  HOLDER_HASH,
  HOLDER_SECRET,
  LIFECYCLE_UID,
} from "../../core/contract/grammar.ts";
import { actorPermissionFields } from "../rows/actors.ts";

export const ChatSessionPath = {
  Open: "/chat-session/open",
  Bearer: "/chat-session/bearer",
  Retire: "/chat-session/retire",
} as const;
export type ChatSessionPath = (typeof ChatSessionPath)[keyof typeof ChatSessionPath];

const common = {
  space: z.string(),
  /** Secret. */
  idToken: z.string().min(1),
} as const;

const { allowSubscribe, allowPublish } = actorPermissionFields;

/** The channel lists default to those of the person's `cli` actor, and the lifetime to 8 hours. */
export const ChatOpenRequest = z.strictObject({
  ...common,
  /** SHA-256, in hex, of the secret that the client later presents as `holderSecret`. */
  holderHash: z.string().regex(HOLDER_HASH),
  name: z.string().optional(),
  allowSubscribe: allowSubscribe.optional(),
  allowPublish: allowPublish.optional(),
  lifeSeconds: z.int().min(60).optional(),
});
export type ChatOpenRequest = z.infer<typeof ChatOpenRequest>;

/** Request body of the bearer and retire routes. */
export const ChatHolderRequest = z.strictObject({
  ...common,
  /** Secret. */
  holderSecret: z.string().regex(HOLDER_SECRET),
});
export type ChatHolderRequest = z.infer<typeof ChatHolderRequest>;

const session = {
  owner: z.string().regex(DERIVED_OWNER_TOKEN),
  actor: z.string().regex(CHAT_ACTOR),
  lifecycleUid: z.string().regex(LIFECYCLE_UID),
} as const;

export const ChatOpenAnswer = z.looseObject({
  ...session,
  name: z.string(),
  /** Unix seconds. */
  expiresAt: z.int().positive(),
  allowSubscribe: z.array(z.string()),
  allowPublish: z.array(z.string()),
});
export type ChatOpenAnswer = z.infer<typeof ChatOpenAnswer>;

export const ChatRetireAnswer = z.looseObject({
  ...session,
  /** Whether the session has stopped counting towards its owner's session limit. */
  settled: z.boolean(),
  /** Describes the remaining cleanup, which the service completes automatically. */
  remains: z.string().optional(),
});
export type ChatRetireAnswer = z.infer<typeof ChatRetireAnswer>;
