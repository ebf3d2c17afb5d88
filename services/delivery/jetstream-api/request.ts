/** What the handlers of JetStream API requests share. */
import { type MsgHdrs, type NatsConnection, headers } from "@nats-io/transport-node";
import { z } from "zod";
import { rawApiRequest, type Json, asObject } from "../../../shared/core/broker/api.ts";
import { fromNats } from "../../../shared/core/broker/errors.ts";
import { leaderAnswer } from "../../../shared/core/broker/leader-answer.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { SpaceNames } from "../../../shared/core/contract/names.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { SpaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { ApiAddress } from "../../../shared/messaging/contract/jetstream-api.ts";
import type { ReadAcl } from "../mediator/read-list.ts";
import type { Sender } from "./senders.ts";

export type ApiRequest = ApiAddress & {
  readonly space: string;
  readonly store: NatsConnection;
  readonly names: SpaceNames;
  readonly subjects: SpaceSubjects;
  readonly sender: Sender & Caller;
  readonly acl: ReadAcl;
  /** A subject in the sender's inbox. */
  readonly reply: string;
  readonly body: Uint8Array;
};

export type Reply = { readonly data?: Uint8Array | string; readonly headers?: MsgHdrs };

export const jsonReply = (value: Json): Reply[] => [{ data: JSON.stringify(value) }];

/** The description ends up in a header line, which must be printable ASCII. */
export const statusReply = (code: number, description: string): Reply & { readonly headers: MsgHdrs } => ({
  headers: headers(code, description.replaceAll(/[^ -~]/g, "?")),
});

/** Only what the schema returns may be passed to the broker, never the client's own bytes. */
export function parseBody<T>({ body }: ApiRequest, schema: z.ZodType<T>): T {
  const parsed = schema.safeParse(body.length === 0 ? {} : parseJson(body));
  if (parsed.success) return parsed.data;
  throw badRequest(`invalid or unsupported request: ${z.prettifyError(parsed.error).replaceAll(/✖ |\s*→/g, "")}`);
}

/** Returns the broker's response, even if it reports an error. */
export async function askBroker({ store }: Pick<ApiRequest, "store">, subject: string, body?: object): Promise<Json> {
  const text = body === undefined ? "" : JSON.stringify(body);
  const { data } = await rawApiRequest(store, subject, text).catch((thrown: unknown) => {
    throw fromNats(thrown, "ask the store");
  });
  const response = asObject(parseJson(data));
  if (response === undefined) throw notExecuted(ErrorCode.Internal, "the broker's response is not a JSON object");
  return response;
}

/** Like `askBroker`, for the state of the request's stream or of one of its consumers. */
export const askLeader = (request: ApiRequest, subject: string, body?: object): Promise<Json> =>
  leaderAnswer(request.store, [request.stream, ...request.rest].join(" "), () => askBroker(request, subject, body));

export const denied = (message: string, next: string): CotalError =>
  notExecuted(ErrorCode.PermissionDenied, message, next);

/** Throws unless the store can deliver to the subject, and it is in the sender's inbox (see `INBOX_EXPORTS`). */
export function assertDeliverable({ sender }: ApiRequest, subject: string): void {
  const inbox = /^([^.]+)(?:\.[\w-]+){1,2}$/.exec(subject)?.[1];
  if (inbox !== undefined && sender.inboxes.includes(inbox)) return;
  throw denied("messages are delivered only to your own inbox", "use your inbox prefix and one or two more tokens");
}
