/** The requests that other auth processes forward to the primary. `forwarding.ts` sends and handles them. */
import type { Principal } from "../../../shared/core/contract/principals.ts";
import type { ChatHolderRow, ChatSession } from "../../../shared/identity/rows/chat-sessions.ts";

/** What the primary needs to know about a caller whose lifecycle is not active yet. */
export type ForwardedSignIn = { readonly by: "person"; readonly name: string } | { readonly by: "agent" };

/** `holderHash` is the hash of the session's secret. Defaults are the user's own grant and the maximum lifetime. */
export type OpenChatInput = Pick<ChatHolderRow, "owner" | "holderHash"> & {
  readonly name?: string | undefined;
  readonly allowSubscribe?: readonly string[] | undefined;
  readonly allowPublish?: readonly string[] | undefined;
  readonly lifeSeconds?: number | undefined;
};

/** A client for the primary. Its methods throw the primary's errors. */
export type RemotePrimary = {
  /** Creates the actor row if necessary, and activates its lifecycle. */
  readonly begin: (who: Principal, signIn: ForwardedSignIn) => Promise<void>;
  readonly openChat: (request: OpenChatInput) => Promise<ChatSession>;
};
