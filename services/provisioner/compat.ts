/** Handles the spaces and the auth service of earlier releases. */
import type { NatsConnection } from "@nats-io/transport-node";
import { isCode } from "../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../shared/core/contract/errors.ts";
import { findSettings } from "../../shared/daemon/space-settings.ts";
import { streamsOfVersion } from "../../shared/spaces/compat.ts";
import { readStreamRecord, streamNames } from "../../shared/spaces/stream-record.ts";

/** A key folder of 0.5.0 or earlier has no stream record. Only the trust program can tell which streams are new. */
export const recordedOrAllStreams = (folder: string, space: string): string[] =>
  readStreamRecord(folder) ?? streamNames(space);

/**
 * The streams of a space without a record. Its settings show that a set-up was completed, at least that of 0.1.0, because
 * they are written after the streams. Tested in test/spaces/lost-streams.slow.test.ts.
 */
export async function inferStreams(nc: NatsConnection, space: string): Promise<string[]> {
  return (await findSettings(nc, space)) === undefined ? [] : streamsOfVersion(space, "0.1.0");
}

/** Up to version 0.7.0, the auth service of a static space refuses every step of a registration. */
export const isRefusedByOlderAuthService = (thrown: unknown): boolean => isCode(thrown, ErrorCode.FailedPrecondition);
