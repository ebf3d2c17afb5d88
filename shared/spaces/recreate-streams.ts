/** Replaces lost streams with empty ones, when an operator asks for it. */
import type { NatsConnection } from "@nats-io/transport-node";
import { ensureStreams, streamSetup } from "../core/broker/streams/ensure.ts";
import { spaceStreams } from "../core/broker/streams/resources.ts";
import { badRequest } from "../core/contract/errors.ts";
import { findMissingStreams, streamNames } from "./stream-record.ts";

/** `missing` lists the streams that are still missing afterwards. */
export type Recreated = { readonly created: readonly string[]; readonly missing: readonly string[] };

/** The replica count of the space's remaining streams, if it has any. */
export async function existingReplicas(
  nc: NatsConnection,
  space: string,
  missing: readonly string[],
): Promise<number | undefined> {
  const existing = streamNames(space).find((name) => !missing.includes(name));
  return existing === undefined ? undefined : (await streamSetup(nc, existing)).config.num_replicas;
}

/** A named stream that exists is left as it is. `defaultReplicas` applies only if no stream is left. */
export async function recreateStreams(
  nc: NatsConnection,
  space: string,
  names: readonly string[],
  defaultReplicas: number,
): Promise<Recreated> {
  const unknown = names.find((name) => !streamNames(space).includes(name));
  if (unknown !== undefined)
    throw badRequest(`${JSON.stringify(unknown)} is not a stream of space ${space}`, "use the names from cotal doctor");
  const replicas = (await existingReplicas(nc, space, await findMissingStreams(nc, space))) ?? defaultReplicas;
  const specs = spaceStreams(space, { replicas }).filter(({ name }) => names.includes(name));
  const { created } = await ensureStreams(nc, specs);
  return { created, missing: await findMissingStreams(nc, space) };
}
