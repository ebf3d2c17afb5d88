/**
 * Publishes replies. A reply that is too large or not serializable becomes an error with outcome `executed`.
 *
 * Never throws. If the connection is closed, the caller gets no reply and the outcome is unknown.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { type EndpointReply, errorReply } from "../contract/wire/envelope.ts";

/** Returns an error code if the original reply could not be sent. `onEncoded` receives its size in bytes. */
export function send(
  nc: NatsConnection,
  subject: string,
  reply: EndpointReply,
  onEncoded?: (bytes: number) => void,
): ErrorCode | undefined {
  const bytes = encode(reply, nc.info?.max_payload ?? Number.POSITIVE_INFINITY);
  const failure = bytes instanceof CotalError ? bytes : undefined;
  if (!(bytes instanceof CotalError)) onEncoded?.(bytes.length);
  try {
    nc.publish(subject, bytes instanceof CotalError ? JSON.stringify(errorReply(reply.id, bytes)) : bytes);
    return failure?.code;
  } catch {
    return ErrorCode.Unavailable;
  }
}

function encode(reply: EndpointReply, limit: number): Uint8Array | CotalError {
  try {
    const bytes = Buffer.from(JSON.stringify(reply));
    if (bytes.length <= limit) return bytes;
  } catch (cause) {
    // For example, the value is nested too deeply.
    return new CotalError(ErrorCode.Internal, "cannot serialize the reply as JSON", {
      outcome: Outcome.Executed,
      cause,
    });
  }
  return new CotalError(ErrorCode.ResourceExhausted, "the reply is larger than the broker's max_payload", {
    outcome: Outcome.Executed,
    next: "request a smaller page",
  });
}
