/**
 * Detects a CONNECT line that exceeds the server's `max_control_line`.
 *
 * The server closes the socket, sometimes without an error, and other causes such as an account's connection limit look
 * the same. Error text is not stable either. So we probe without credentials: if a short line is answered and one of
 * the original length is dropped, twice, the length is the cause.
 */
import { AuthorizationError, TimeoutError, type TlsOptions } from "@nats-io/transport-node";
import { connectTransport, transportOptions } from "./transport.ts";
import { connectBytes } from "./authenticator.ts";

export type ProbeTarget = {
  readonly servers: readonly string[];
  readonly tls?: TlsOptions;
  readonly timeoutMs: number;
};

const NAME = "cotal connect probe";
const ROUNDS = 2;

/** Whether the servers drop a CONNECT of this size because of its length. */
export async function isLineTooLong(target: ProbeTarget, bytes: number): Promise<boolean> {
  const padded = NAME.padEnd(NAME.length + Math.max(0, bytes - connectBytes(NAME)), ".");
  for (let round = 0; round < ROUNDS; round += 1) {
    if ((await probe(target, NAME)) !== "answered") return false;
    if ((await probe(target, padded)) !== "dropped") return false;
  }
  return true;
}

/** A rejected login counts as answered, because the server read the line. */
async function probe(target: ProbeTarget, name: string): Promise<"answered" | "dropped" | "silent"> {
  try {
    const nc = await connectTransport({ ...transportOptions(target, target.timeoutMs), name, reconnect: false });
    await nc.close();
    return "answered";
  } catch (thrown) {
    if (thrown instanceof AuthorizationError) return "answered";
    return thrown instanceof TimeoutError ? "silent" : "dropped";
  }
}
