/** Types shared by the MCP tools: a tool's definition, and the connected agent that it acts as. */
import { z } from "zod";
import type { RequestTarget } from "../requests/contract/requests.ts";
import type { RequestStatus } from "../requests/contract/status.ts";
import type { Sent, Session } from "../sdk/session/types.ts";
import type { BatchInbox } from "./inbox.ts";

/** Decides which tools are listed. The broker enforces the actual permissions. */
export type AgentPermissions = {
  readonly allowSubscribe: readonly string[];
  readonly allowPublish: readonly string[];
  readonly capabilities: readonly string[];
  readonly role?: string | undefined;
  /** An observer has no inbox or presence and cannot send. */
  readonly observer?: boolean;
};

/** `next` tells the model what follows from its message. */
export type SentByTool = Pick<Sent, "id" | "kind" | "audience" | "waitsFor"> & { readonly next?: string };

/** How an agent that works in turns asks its peers. It need not wait for an answer, because that starts its next turn. */
export type Peers = {
  /** Sends a direct message or a role request. */
  readonly send: (to: RequestTarget, text: string, replyTo?: string) => Promise<SentByTool>;
  /** How long a tool call waits for an answer. */
  readonly waitMs: number;
  /** Reports that a wait for this request has brought no answer. Returns what the model should do, if it can end its turn. */
  readonly afterWaiting: (id: string, waitedMs: number) => string | undefined;
  /** Downloads an answer's files. Returns what the model gets for them, instead of their parts. */
  readonly receiveFiles: (answer: RequestStatus) => Promise<readonly object[]>;
};

export type Agent = {
  readonly session: Session;
  readonly inbox: BatchInbox;
  /** Set for a managed agent. */
  readonly peers?: Peers;
  /** Says which other sessions with this name hold unread messages, if any do. Never rejects. */
  readonly describeOtherHolders?: (seemsEmpty: boolean) => Promise<string | undefined>;
  /** Undefined if the auth service does not report them. */
  readonly permissions: AgentPermissions | undefined;
  /** Resolves a name or id to the id of an actor that can receive direct messages. */
  readonly resolveRecipient: (who: string) => Promise<string>;
};

export type ToolContext = Agent & {
  readonly signal: AbortSignal;
  /** What the MCP client calls itself, such as `claude-code`. */
  readonly clientName?: string | undefined;
  /** Registers a callback that learns whether the response reached the client. */
  readonly onResponse: (settle: (delivered: boolean) => void) => void;
};

export type Tool<Input extends z.ZodObject = z.ZodObject> = {
  readonly name: string;
  /** Keep it short: the model reads it on every turn. */
  readonly description: string;
  readonly input: Input;
  readonly readOnly?: boolean;
  /** Whether to look up the agent's permissions again before running. */
  readonly reloadPermissions?: boolean;
  /** By default, everyone may use a tool. */
  readonly allowed?: (permissions: AgentPermissions) => boolean;
  run(args: z.output<Input>, context: ToolContext): Promise<string>;
};

/** Infers the type of a tool's arguments from its schema. */
export const defineTool = <Input extends z.ZodObject>(tool: Tool<Input>): Tool => tool;

export const NO_ARGUMENTS = z.object({});
export const isNotObserver = ({ observer }: AgentPermissions): boolean => observer !== true;

/** Models write a peer as it is mentioned in a post, as in `@helper`. */
export const withoutAtSign = (name: string): string => name.replace(/^@/, "");
