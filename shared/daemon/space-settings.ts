/** Reads a space's settings row, which the provisioner creates. */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../core/broker/storage/bucket.ts";
import { isCode } from "../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../core/contract/errors.ts";
import { SPACE_KEY } from "../messaging/contract/channel-config.ts";
import { SpaceSettings } from "../core/contract/space-settings.ts";
import type { Wait } from "./wait.ts";

export const notSetUp = (space: string): Wait => ({
  problem: `space ${space} has not been set up yet`,
  next: "start its provisioner; this is retried automatically",
});

/** Reads from the stream leader. Returns `undefined` if the row or its bucket does not exist. */
export async function findSettings(nc: NatsConnection, space: string): Promise<SpaceSettings | undefined> {
  try {
    const row = await bucketOf({ store: nc, space }, "channels").get(SPACE_KEY);
    return row === undefined || row.deleted ? undefined : parseSettings(row.value);
  } catch (error) {
    if (isCode(error, ErrorCode.NotFound)) return undefined;
    throw error;
  }
}

/** Throws `unavailable` if the space has not been set up. */
export async function readSettings(nc: NatsConnection, space: string): Promise<SpaceSettings> {
  const settings = await findSettings(nc, space);
  if (settings !== undefined) return settings;
  const { problem, next } = notSetUp(space);
  throw notExecuted(ErrorCode.Unavailable, problem, next);
}

/** Throws `failed-precondition` if the row is invalid or has another version. */
export function parseSettings(value: unknown): SpaceSettings {
  const parsed = SpaceSettings.safeParse(value);
  if (parsed.success) return parsed.data;
  const field = parsed.error.issues[0]?.path.join(".") || "its root";
  throw new CotalError(ErrorCode.FailedPrecondition, `the space's settings row does not parse at ${field}`, {
    outcome: Outcome.NotExecuted,
    next: "a newer version may have written it: run that version, or restore the row",
  });
}
