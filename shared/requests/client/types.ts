/** The public types of sending and answering requests. */
import type { Json } from "../../core/contract/canonical.ts";
import type { AnswerJsonSchema, AnswerSchema } from "../contract/answer-schema.ts";
import type { ArtifactPart } from "../../messaging/contract/parts.ts";
import type { RequestStatus } from "../contract/status.ts";
import type { RequestTarget } from "../contract/requests.ts";
import type { Usage } from "../contract/usage.ts";
import type { FileSource } from "../../messaging/client/files/chunks.ts";
import type { Handler } from "../../messaging/client/inbox/inbox.ts";
import type { InboxItem } from "../../messaging/client/inbox/item.ts";
import type { Content } from "../../messaging/client/publish/compose.ts";
import type { TextChange } from "./drafts.ts";
import type { ReceivedMessage, RequestWork } from "./work.ts";
import type { MadeFor } from "../../endpoints/contract/wire/made-for.ts";
import type { EndpointClient } from "../../endpoints/client/endpoint-client.ts";

/** A file to send with a request or an answer. */
export type FileToSend = {
  readonly name: string;
  readonly mediaType?: string | undefined;
  /** A Node stream also works, such as that of `createReadStream`. */
  readonly content: string | FileSource;
};

/** Options of `session.request`. */
export type RequestOptions = {
  /** Your requests with the same thread and target are handled in order, by the same holder of a role. */
  readonly thread?: string | undefined;
  /** The fields that the answer must have. The result then has them in `value`. */
  readonly schema?: AnswerSchema | undefined;
  /** Instead of `schema`: a JSON Schema that the answer's `value` must match, such as `z.toJSONSchema(Triage)`. */
  readonly jsonSchema?: AnswerJsonSchema | undefined;
  readonly files?: readonly FileToSend[] | undefined;
  /** The request expires after this time. Default: one day. Maximum: seven days. */
  readonly timeoutMs?: number | undefined;
  /** Keeps the text of a role's request as long as its result, for the console and the operator. Default: until it is answered. */
  readonly keepText?: boolean | undefined;
  /** A repeat with the same key sends nothing, and returns the same request. Use it to continue after a restart. */
  readonly idempotencyKey?: string | undefined;
  /**
   * The received request for which you ask, such as an item of the inbox. The new request is its child: it inherits the
   * deadline, the trace and the conversation, and is cancelled if the parent is cancelled, expires or fails.
   */
  readonly parent?: ReceivedMessage | undefined;
  /** Without `parent`: the work whose requester the new request gets, such as the `madeFor` of a workflow's turn. */
  readonly madeFor?: MadeFor | undefined;
  /** The W3C trace context, which the recipient gets. Default: the parent's. */
  readonly traceparent?: string | undefined;
  /** The W3C `tracestate` that goes with `traceparent`. */
  readonly tracestate?: string | undefined;
  /**
   * The A2A publication in whose health figures the request counts. The A2A server sets it. It is ignored unless the
   * space publishes the request's target under this name, with you as a caller.
   */
  readonly publication?: string | undefined;
};

/** A request that this actor has sent. A `signal` only ends the wait, and does not cancel the request. */
export type SentRequest = {
  readonly id: string;
  readonly status: () => Promise<RequestStatus>;
  /** Waits until the request has ended, also through restarts of the space. Check the result's `state`. */
  readonly result: (options?: { readonly signal?: AbortSignal }) => Promise<RequestStatus>;
  /** Yields the answer as it is written, until the request has ended. A slow reader gets fewer, larger changes. */
  readonly stream: (options?: { readonly signal?: AbortSignal }) => AsyncIterable<TextChange>;
  /** Ends the request and interrupts its agent. If it has already ended, returns that result. */
  readonly cancel: () => Promise<RequestStatus>;
};

/** Access to requests by their ids. */
export type Requests = {
  /** Reopens a request that this actor has sent, also in another session. */
  readonly get: (id: string) => SentRequest;
  /** For a program that reads its inbox itself: marks a request as `working`, for streaming and cancellation. */
  readonly begin: (message: ReceivedMessage) => Promise<RequestWork>;
};

/** A request for a handler. Your own tests can create one. */
export type IncomingRequest = Pick<InboxItem, "from" | "text" | "parts"> &
  Omit<RequestWork, "end" | "requester" | "madeFor"> & {
    /** It stays the same if the request is delivered again after a crash. */
    readonly id: string;
    /** The sender's name for the thread. Two senders can choose the same. */
    readonly thread: string | undefined;
    /** The key under which to store the thread's conversation. No other sender's request has it. */
    readonly conversation: string;
    /** Whether an earlier request of the thread has been answered. */
    readonly isFollowUp: boolean;
    /** The request's JSON data. */
    readonly value: Json | undefined;
    /** Fetch them with `session.files`. */
    readonly files: readonly ArtifactPart[];
    /** The fields that the answer's `value` must have. */
    readonly schema: AnswerSchema | undefined;
    /** The JSON Schema that `value` must match, if the sender gave one. `schema` then lists only some of its fields. */
    readonly jsonSchema?: AnswerJsonSchema | undefined;
    /** The W3C trace context, to pass to the calls that you make for the request. */
    readonly traceparent?: string | undefined;
    /** The W3C `tracestate` that goes with it. */
    readonly tracestate?: string | undefined;
  };

/** A request, and what its handler can do for it. */
export type RequestInProgress = IncomingRequest &
  Pick<RequestWork, "requester" | "madeFor"> & {
    /**
     * Like `session.endpoints.call`, but the service gets this request's requester and trace. Once `signal` has aborted,
     * it does not wait for a service or retry.
     */
    readonly call: EndpointClient["call"];
    /**
     * Sends a peer a child of this request, and waits for its result. Meanwhile the handler does not count against
     * `concurrency`, so agents that ask each other cannot block each other.
     */
    readonly ask: (
      to: RequestTarget,
      content: Content,
      options?: Omit<RequestOptions, "parent">,
    ) => Promise<RequestStatus>;
  };

/** What the callback of `session.onRequest` returns, unless that is only text. */
export type RequestAnswer = {
  /** Default: `answered`. With `needs-input`, `text` is a question, which the sender answers in the same thread. */
  readonly state?: "answered" | "needs-input" | "failed";
  readonly text?: string;
  readonly value?: Json;
  readonly files?: readonly FileToSend[];
  /** Whether you lacked the earlier conversation of a follow-up. Default: true if another agent had it. */
  readonly conversationLost?: boolean;
  /** Set it if your model saw only a part of the conversation. */
  readonly conversationShortened?: boolean;
  /** What your model has used, without the requests that you made. It is added to the `usage` of the result. */
  readonly usage?: Usage;
};

/** A callback of `session.onRequest` that asks no peers. */
export type RequestHandler = (request: IncomingRequest) => Promise<RequestAnswer | string> | RequestAnswer | string;

/** Options of `session.onRequest`. */
export type ServeOptions = {
  /** How many requests are handled at once. Default: 1. */
  readonly concurrency?: number;
  /** Gets all other messages: posts, replies and notices. Without it, they are acknowledged unread. */
  readonly otherwise?: Handler;
};
