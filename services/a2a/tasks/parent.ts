/** Reads the parent that a caller names in its metadata, and explains why it was refused. */
import type { Message, SendMessageRequest } from "@a2a-js/sdk";
import { RequestMalformedError, UnsupportedOperationError } from "@a2a-js/sdk/errors";
import { A2A_PARENT_KEY, type ParentMessage, decodeParent } from "../../../shared/agents/contract/a2a-parent.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";

/** Some clients make it easier to set the metadata of the call than that of its message. */
export function messageWithParent({ message, metadata }: SendMessageRequest): Message | undefined {
  const parent: unknown = metadata?.[A2A_PARENT_KEY];
  if (message === undefined || parent === undefined) return message;
  return { ...message, metadata: { [A2A_PARENT_KEY]: parent, ...message.metadata } };
}

/** Throws if the value is malformed. */
export function parentOf({ metadata }: Message): ParentMessage | undefined {
  const value: unknown = metadata?.[A2A_PARENT_KEY];
  if (value === undefined) return undefined;
  const parent = decodeParent(value);
  if (parent !== undefined) return parent;
  throw new RequestMalformedError(
    `${A2A_PARENT_KEY} is malformed; copy it unchanged from the message that you work on`,
  );
}

/** Returns the error for the caller whose child request could not be sent. */
export function childRefusal(thrown: unknown): unknown {
  const { code, message, next } = toCotalError(thrown);
  const explanation = `cannot send a request for this ${A2A_PARENT_KEY}: ${message}${next ? `; ${next}` : ""}`;
  if (code === ErrorCode.FailedPrecondition) return new UnsupportedOperationError(explanation);
  return code === ErrorCode.NotFound ? new RequestMalformedError(explanation) : thrown;
}
