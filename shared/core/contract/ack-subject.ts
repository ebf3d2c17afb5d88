/**
 * Reads and rewrites JetStream ack subjects that `parseAck` has accepted. They have the form
 * `$JS.ACK.<stream>.<consumer>.<deliveries>.<stream seq>.<consumer seq>.<time in ns>.<pending>`.
 */
import type { AckInfo } from "./broker-subjects.ts";

/** Index of the stream name. In the long form, a domain and an account hash come before it. */
const ackOffset = (tokens: readonly string[]): number => (tokens.length >= 11 ? 4 : 2);

/** When the message with this ack subject was stored, in epoch milliseconds. */
export function ackTimeMs(reply: string): number {
  const tokens = reply.split(".");
  // Dropping six digits converts nanoseconds to milliseconds.
  return Number(tokens[ackOffset(tokens) + 5]?.slice(0, -6));
}

/** An ack subject for a delivery that was never received. The broker reads only its two sequences. */
export const ackSubjectOf = (
  ack: Pick<AckInfo, "stream" | "consumer" | "streamSequence" | "consumerSequence">,
): string => `$JS.ACK.${ack.stream}.${ack.consumer}.1.${ack.streamSequence}.${ack.consumerSequence}.0.0`;

/** The ack subject for another stream sequence of the same consumer. */
export function ackSubjectAt(reply: string, streamSequence: number): string {
  const tokens = reply.split(".");
  return tokens.with(ackOffset(tokens) + 3, String(streamSequence)).join(".");
}

/**
 * Converts the long form, which a broker sends with `js_ack_fc_v2` on, to the short form that credentials permit. The
 * broker accepts both.
 */
export function shortAckSubject(reply: string): string {
  const tokens = reply.split(".");
  return ackOffset(tokens) === 2 ? reply : [...tokens.slice(0, 2), ...tokens.slice(4, 11)].join(".");
}
