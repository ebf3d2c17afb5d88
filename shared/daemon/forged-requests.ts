/**
 * Detects forged requests (§5). A client can ask the broker for a stored message and name a request subject as the
 * reply subject. The broker adds provenance headers to such a message, which is how it is recognised.
 */
import type { Msg } from "@nats-io/transport-node";
import { hasProvenance } from "../core/contract/headers.ts";

/** Returns why the message must be dropped, or `undefined` for a real request. */
export function reasonToDropRequest(message: Msg): string | undefined {
  try {
    return hasProvenance(message.headers?.keys() ?? []) ? "it is a stored copy" : undefined;
  } catch {
    return "its headers do not parse";
  }
}
