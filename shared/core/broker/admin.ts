/**
 * Administers streams and consumers with `@nats-io/jetstream`.
 *
 * These requests are sent with `api.ts` instead, because the library's version would be wrong here:
 * - Listing consumers. It ignores those without a leader, and cannot list only names.
 * - Listing a stream's subjects. It reads every page, and skips subjects if others are removed meanwhile.
 * - Creating a consumer whose permission covers `CONSUMER.CREATE.<stream>.<name>`. It uses other subjects for filters.
 * - Resetting a consumer. On a broker older than 2.14 it throws an error without a code.
 */
import type * as JetStream from "@nats-io/jetstream";
import { type NatsConnection, RequestError } from "@nats-io/transport-node";
import { API_TIMEOUT_MS } from "./api.ts";
import { fromApi, fromNats } from "./errors.ts";

/** Loaded on first use, because clients rarely need it. */
let library: Promise<typeof JetStream> | undefined;

/** Runs a request and converts its error to a `CotalError`, with `action` as the prefix of its message. */
export async function administer<T>(
  nc: NatsConnection,
  action: string,
  run: (manager: JetStream.JetStreamManager) => Promise<T>,
  timeout = API_TIMEOUT_MS,
): Promise<T> {
  const { JetStreamApiError, jetstreamManager } = await (library ??= import("@nats-io/jetstream"));
  try {
    // The check would read the account's information, which most credentials may not do.
    return await run(await jetstreamManager(nc, { checkAPI: false, timeout }));
  } catch (thrown) {
    // The library wraps "no responders" and error 10039 as "not enabled", although both also occur during an election.
    const { cause } = thrown instanceof Error ? thrown : {};
    const error = cause instanceof JetStreamApiError || cause instanceof RequestError ? cause : thrown;
    throw error instanceof JetStreamApiError ? fromApi(error.apiError(), action) : fromNats(error, action);
  }
}
