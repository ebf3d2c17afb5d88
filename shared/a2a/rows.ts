/** The rows of publications and of the callers' secrets, in the records bucket. */
import { z } from "zod";
import { recordFilter, recordKey } from "../endpoints/rows/record-kinds.ts";
import { PublicationChange } from "./contract/publications.ts";

/** A removed publication keeps its row, so that a server that asks for changes learns of the removal. */
export const PublicationRow = z.looseObject({ v: z.literal(1), ...PublicationChange.shape });
export type PublicationRow = z.infer<typeof PublicationRow>;

export const publicationKey = (name: string): string => recordKey("publication", { id: name });
export const ALL_PUBLICATIONS = recordFilter("publication");
/** Reads publications without searching the bucket's many other rows. */
export const PUBLICATION_ROWS = { filter: ALL_PUBLICATIONS, limit: 16, via: "leader", hasFewKeys: true } as const;

export const CallerKeyRow = z.looseObject({ v: z.literal(1), key: z.string() });
export type CallerKeyRow = z.infer<typeof CallerKeyRow>;

export const CALLER_KEY = recordKey("a2akey", { id: "callers" });

/** Records that a secret is a restricted one, which its digest in the actor's grant does not show. */
export const CallerSecretRow = z.looseObject({ v: z.literal(1), fingerprint: z.string() });
export type CallerSecretRow = z.infer<typeof CallerSecretRow>;

export const callerSecretKey = (fingerprint: string): string => recordKey("a2asecret", { id: fingerprint });
export const ALL_CALLER_SECRETS = recordFilter("a2asecret");

/** One conversation of a chat client. It has no text, and a TTL. A backup does not need it, because the client has the history. */
export const ChatRow = z.looseObject({
  v: z.literal(1),
  messageId: z.string(),
  /** The next fields are set only if the conversation ends with an answer. */
  contextId: z.string().optional(),
  /** The id of the message that has continued it. */
  continuedBy: z.string().optional(),
  /** Set if another thread has had the same words. */
  isAmbiguous: z.boolean().optional(),
});
export type ChatRow = z.infer<typeof ChatRow>;

export const chatKey = (conversation: string): string => recordKey("a2achat", { id: conversation });
export const ALL_CHATS = recordFilter("a2achat");
