/**
 * Detects forged requests (§5). A client can ask the broker for a stored message and name a request subject as the
 * reply subject. The broker adds provenance headers to such a message, which is how it is recognised.
 */
import type { Msg } from "@nats-io/transport-node";
import { headerNamesOf } from "../core/broker/headers.ts";
import { hasProvenance } from "../core/contract/headers.ts";

/** Returns why the message must be dropped, or `undefined` for a real request. */
export function reasonToDropRequest(message: Msg): string | undefined {
  const names = headerNamesOf(message);
  if (names === undefined) return "its headers do not parse";
  return hasProvenance(names) ? "it is a stored copy" : undefined;
}
