/** The operations behind the chat routes. A chat session is a temporary actor delegated from a user's own grant. */
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { ChatHolderRow, ChatSession } from "../../../../shared/identity/rows/chat-sessions.ts";
import { createKeyedQueue } from "../../../../shared/core/async/keyed-queue.ts";
import { type ChatBearer, type ChatSigner, chatBearer } from "./bearer.ts";
import { openChat } from "./open.ts";
import { type ChatDeps, type ChatHolderKey, readHolder } from "./dependencies.ts";
import { type RetiredChat, retireChat } from "./retire.ts";
import type { OpenChatInput } from "../remote-primary.ts";

export type Chat = {
  readonly open: (request: OpenChatInput) => Promise<ChatSession>;
  /** Finds a session's holder row by its owner and the hash of its secret. Throws `not-found` if there is none. */
  readonly holder: (key: ChatHolderKey) => Promise<ChatHolderRow>;
  /** Mints a bearer token that expires no later than the caller's ID token (`idTokenExpires`, in Unix seconds). */
  readonly bearer: (holder: ChatHolderRow, idTokenExpires: number) => Promise<ChatBearer>;
  readonly retire: (key: ChatHolderKey) => Promise<RetiredChat>;
};

/** Opens the session locally, or forwards the request to the primary. */
function openOrForward(deps: ChatDeps, request: OpenChatInput): Promise<ChatSession> {
  const primary = deps.isPrimary() ? undefined : deps.primary();
  return primary === undefined ? openChat(deps, request) : primary.openChat(request);
}

export function createChat(deps: ChatDeps, signer: ChatSigner): Chat {
  const enqueue = createKeyedQueue();
  return {
    // Concurrent opens would conflict on the owner's quota row, so queue them.
    open: (request) => enqueue(request.owner, () => openOrForward(deps, request)),
    holder: async (key) => {
      const found = await readHolder(deps, key);
      if (found !== undefined) return found.value;
      throw notExecuted(ErrorCode.NotFound, "no chat session was opened with this secret", "open a chat session first");
    },
    bearer: (holder, idTokenExpires) => chatBearer(deps, signer, holder, idTokenExpires),
    retire: (key) => retireChat(deps, key),
  };
}
