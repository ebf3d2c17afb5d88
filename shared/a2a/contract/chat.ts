/**
 * How the A2A server finds the work of a chat client, which sends its whole conversation and no id. A conversation is
 * named by a digest of its caller, its publication and its messages.
 */
import { z } from "zod";
import { A2A_TASK_LIMITS } from "../../requests/contract/a2a-tasks.ts";

const Conversation = z.string().regex(/^[0-9a-f]{32}$/);
const Id = z.string().min(1).max(A2A_TASK_LIMITS.idLength);

export const ChatArgs = z.union([
  /** Returns the `messageId` that was last begun for the conversation. */
  z.strictObject({ op: z.literal("latest"), conversation: Conversation }),
  /** `earlier` is the conversation without its new messages. Returns its `contextId`, if this message may continue that. */
  z.strictObject({
    op: z.literal("begin"),
    conversation: Conversation,
    messageId: Id,
    earlier: Conversation.optional(),
  }),
  /** Here the conversation includes the answer. */
  z.strictObject({ op: z.literal("end"), conversation: Conversation, messageId: Id, contextId: Id }),
]);
export type ChatArgs = z.infer<typeof ChatArgs>;

export const ChatAnswer = z.object({ messageId: Id.optional(), contextId: Id.optional() });
export type ChatAnswer = z.infer<typeof ChatAnswer>;
