/**
 * Ledger rows for chat sessions (§10). A session row stores the permissions, a holder row finds the session by the hash
 * of its secret, and an owner row limits how many sessions ("slots") one person has.
 *
 * Invariants
 * 1. Schemas are strict: an unknown field means corruption, and the row is rejected.
 * 2. Rows are never deleted, and change state only as the `…_EDGES` tables allow. A retired holder row prevents its
 *    hash from being reused.
 * 3. A holder row is permanently bound to one actor and lifecycle, and a session row to one holder row.
 * 4. A session is authorized only while both its session row and its holder row are `active`.
 */
import { z } from "zod";
import {
  CHAT_ACTOR,
  DERIVED_OWNER_TOKEN,
  DIGEST,
  HOLDER_HASH,
  LIFECYCLE_UID,
  MAX_NAME_LENGTH,
  NOT_ONE_LINE,
} from "../../core/contract/grammar.ts";
import { actorPermissionFields } from "./actors.ts";

/** The person's own actor, whose permissions a chat session cannot exceed (§10). */
export const CHAT_PARENT = "cli";

/** Hard limit on concurrent sessions per owner. */
export const MAX_CHAT_SLOTS = 64;

const owner = z.string().regex(DERIVED_OWNER_TOKEN);
const actor = z.string().regex(CHAT_ACTOR);
const uid = z.string().regex(LIFECYCLE_UID);
const hash = z.string().regex(HOLDER_HASH);
const count = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);

const holderFields = {
  v: z.literal(1),
  owner,
  /** SHA-256 of the holder's secret. */
  holderHash: hash,
  actor,
  lifecycleUid: uid,
  /** Digest of the request that opened the session. A retry with different arguments is a conflict. */
  requestDigest: z.string().regex(DIGEST),
  /** Expiry in Unix seconds. It is never extended. */
  exp: count,
  /** Epoch milliseconds of the last change. */
  at: count,
} as const;

/** Retirement steps: `fenced` (access denied), `settled` (slot freed), `compacted` (session row is a tombstone). */
export const ChatEnd = z.enum(["fenced", "settled", "compacted"]);
export type ChatEnd = z.infer<typeof ChatEnd>;

/** `chatholder.<owner>.<holderHash>`: finds the session that a secret belongs to, and tracks its setup and end. */
export const ChatHolderRow = z.union([
  z.strictObject({ ...holderFields, state: z.enum(["reserved", "provisioning", "active"]) }),
  z.strictObject({ ...holderFields, state: z.literal("retired"), end: ChatEnd }),
]);
export type ChatHolderRow = z.infer<typeof ChatHolderRow>;

/** `chatowner.<owner>`: the sessions that occupy an owner's slots. */
export const ChatOwnerRow = z.strictObject({
  v: z.literal(1),
  owner,
  slots: z.array(z.strictObject({ holderHash: hash, lifecycleUid: uid })).max(MAX_CHAT_SLOTS),
});
export type ChatOwnerRow = z.infer<typeof ChatOwnerRow>;

/** A fingerprint of the person's `cli` actor when the session opened. It stops matching if that actor changes. */
export const ChatParentPin = z.strictObject({
  actor: z.literal(CHAT_PARENT),
  lifecycleUid: uid,
  /** Revision of its lifecycle head. */
  headRevision: count,
  /** RFC 8785 digest of its actor row. */
  rowDigest: z.string().regex(DIGEST),
});
export type ChatParentPin = z.infer<typeof ChatParentPin>;

const { allowSubscribe, allowPublish } = actorPermissionFields;

const Session = z.strictObject({
  v: z.literal(1),
  state: z.enum(["pending", "active", "retired"]),
  owner,
  actor,
  lifecycleUid: uid,
  holderHash: hash,
  name: z
    .string()
    .min(1)
    .max(MAX_NAME_LENGTH)
    .refine((text) => !NOT_ONE_LINE.test(text)),
  allowSubscribe,
  allowPublish,
  parent: ChatParentPin,
  exp: count,
  at: count,
});
/** A session row that has not been compacted. */
export const ChatSession = Session;
export type ChatSession = z.infer<typeof Session>;

/** `chatsession.<lifecycleUid>`: the session, or the tombstone that replaces it a day after it ends. */
export const ChatSessionRow = z.union([
  Session,
  z.strictObject({ v: z.literal(1), state: z.literal("compacted"), lifecycleUid: uid, at: count }),
]);
export type ChatSessionRow = z.infer<typeof ChatSessionRow>;

/** Keys in the auth bucket. */
export const chatKey = {
  holder: ({ owner: ownerToken, holderHash }: Pick<ChatHolderRow, "owner" | "holderHash">) =>
    `chatholder.${ownerToken}.${holderHash}`,
  allHolders: "chatholder.>",
  owner: (ownerToken: string) => `chatowner.${ownerToken}`,
  session: (lifecycleUid: string) => `chatsession.${lifecycleUid}`,
} as const;

export const CHAT_FAMILIES = ["chatholder", "chatowner", "chatsession"] as const;

type Edge<S extends string> = { readonly from: S | "absent"; readonly to: S };

/** Allowed transitions of a holder row. Any state can move to `retired`. */
export const HOLDER_EDGES: readonly Edge<ChatHolderRow["state"]>[] = [
  { from: "absent", to: "reserved" },
  { from: "reserved", to: "provisioning" },
  { from: "provisioning", to: "active" },
  { from: "reserved", to: "retired" },
  { from: "provisioning", to: "retired" },
  { from: "active", to: "retired" },
];

/** Allowed transitions of retirement progress. `absent` means not yet retired. */
export const END_EDGES: readonly Edge<ChatEnd>[] = [
  { from: "absent", to: "fenced" },
  { from: "fenced", to: "settled" },
  { from: "settled", to: "compacted" },
];

export const SESSION_EDGES: readonly Edge<ChatSessionRow["state"]>[] = [
  { from: "absent", to: "pending" },
  { from: "pending", to: "active" },
  { from: "pending", to: "retired" },
  { from: "active", to: "retired" },
  { from: "retired", to: "compacted" },
];

export function mayMove<S extends string>(edges: readonly Edge<S>[], from: S | "absent", to: S): boolean {
  return edges.some((edge) => edge.from === from && edge.to === to);
}
