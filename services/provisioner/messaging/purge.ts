/**
 * Deletes the chat history of one channel or the whole space.
 *
 * Copies already made for members (§8) remain, as may messages posted during the purge. Each purge uses its own
 * short-lived credential, so no long-lived connection can purge. An open space has no credentials, and so no `purger`.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { administer } from "../../../shared/core/broker/admin.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { ChannelPurgeArgs, PurgeAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";

type PurgeResult = z.infer<typeof PurgeAnswer>;

export function channelPurge(
  context: SpaceContext,
  { channel }: z.infer<typeof ChannelPurgeArgs>,
): Promise<PurgeResult> {
  return purge(context, { filter: spaceSubjects(context.space).chatRead(channel) });
}

export function historyPurge(context: SpaceContext): Promise<PurgeResult> {
  return purge(context);
}

async function purge(context: SpaceContext, request?: { readonly filter: string }): Promise<PurgeResult> {
  const { store, names } = context;
  if (context.purger === undefined) return run(store);
  const purger = await context.purger();
  try {
    return await run(purger.nc);
  } finally {
    await purger.drain();
  }

  async function run(nc: NatsConnection): Promise<PurgeResult> {
    const { purged } = await administer(nc, "removing history", ({ streams }) => streams.purge(names.chat, request));
    return { removed: purged };
  }
}
