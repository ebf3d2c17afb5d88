/** What the conversations of one ACP agent program share. */
import type { ClientContext, ToolCallUpdate } from "@agentclientprotocol/sdk";
import type { RunnerContext } from "../../context.ts";
import type { Store } from "../../store.ts";
import type { Conversations } from "./conversation.ts";
import type { UsageStyle } from "./running-total.ts";
import type { UsageMeter } from "./usage.ts";
import type { Decision } from "../driver.ts";
import type { SuppliedText } from "../supplied-text.ts";
import type { Explained } from "../vendors.ts";

export type AcpProgram = {
  readonly context: RunnerContext;
  readonly store: Store;
  readonly agent: ClientContext;
  readonly conversations: Conversations;
  readonly usage: UsageMeter;
  readonly usageStyle: UsageStyle;
  /** What a conversation's first prompt starts with. */
  readonly instructions: string;
  /** What follows them, if that conversation continues the work of another agent or program. */
  readonly historyOf: (thread: string | undefined) => string;
  readonly permit: (toolCall: ToolCallUpdate, thread?: string) => Promise<Decision>;
  readonly readable: (error: Explained) => Explained;
  readonly explain: (error: unknown, supplied?: SuppliedText) => Promise<Explained>;
};
