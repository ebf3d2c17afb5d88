/**
 * Publishes replies. A reply that is too large or not serializable becomes an error with outcome `executed`.
 *
 * Never throws. If the connection is closed, the caller has to fetch the reply (`call-memory.ts`).
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { isBounded } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { type EndpointReply, errorReply } from "../contract/wire/envelope.ts";

/** `failure` is set if an error has replaced the original reply. */
export type EncodedReply = { readonly json: string; readonly bytes: Uint8Array; readonly failure?: ErrorCode };

/** Returns an error code if the original reply could not be sent. */
export function send(nc: NatsConnection, subject: string, reply: EndpointReply): ErrorCode | undefined {
  return sendEncoded(nc, subject, encodeReply(nc, reply));
}

export function sendEncoded(nc: NatsConnection, subject: string, reply: EncodedReply): ErrorCode | undefined {
  try {
    nc.publish(subject, reply.bytes);
    return reply.failure;
  } catch {
    return ErrorCode.Unavailable;
  }
}

export function encodeReply(nc: NatsConnection, reply: EndpointReply): EncodedReply {
  const encoded = encode(reply, nc.info?.max_payload ?? Number.POSITIVE_INFINITY);
  if (!(encoded instanceof CotalError)) return encoded;
  const json = JSON.stringify(errorReply(reply.id, encoded));
  return { json, bytes: Buffer.from(json), failure: encoded.code };
}

function encode(reply: EndpointReply, limit: number): EncodedReply | CotalError {
  try {
    const json = JSON.stringify(reply);
    // No caller reads such a reply. The second check is for `NaN`, which JSON turns into `null`.
    if (!isBounded(reply) && !isBounded(JSON.parse(json))) throw new RangeError("it is nested too deeply");
    const bytes = Buffer.from(json);
    if (bytes.length <= limit) return { json, bytes };
  } catch (cause) {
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
