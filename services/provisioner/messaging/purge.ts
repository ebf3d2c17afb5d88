/**
 * Deletes the chat history of one channel or the whole space, and members' copies of it.
 *
 * Messages that are posted during the purge may remain. Repeating an interrupted purge removes the remaining copies. Each
 * purge uses its own short-lived credential. An open space has no credentials, and so no `purger`.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { administer } from "../../../shared/core/broker/admin.ts";
import { leaderLastSeq } from "../../../shared/core/broker/storage/leader.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { ChannelPurgeArgs, PurgeAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { removeCopies, waitForFanOut } from "./purge-copies.ts";

type PurgeResult = z.infer<typeof PurgeAnswer>;

/** The longest that fan-out usually holds a post before it copies it, and the longest while the broker is slow. */
const FAN_OUT_MS = { usual: 2000, slow: 12_000 };

export function channelPurge(
  context: SpaceContext,
  { channel }: z.infer<typeof ChannelPurgeArgs>,
): Promise<PurgeResult> {
  return purge(context, channel);
}

export function historyPurge(context: SpaceContext): Promise<PurgeResult> {
  return purge(context);
}

async function purge(context: SpaceContext, channel?: string): Promise<PurgeResult> {
  const { store, names, space } = context;
  if (context.purger === undefined) return run(store);
  const purger = await context.purger();
  try {
    return await run(purger.nc);
  } finally {
    await purger.drain();
  }

  async function run(nc: NatsConnection): Promise<PurgeResult> {
    const subjects = spaceSubjects(space);
    const filter = channel === undefined ? subjects.chatAll : subjects.chatRead(channel);
    const posts = { space, channel, lastSeq: await leaderLastSeq(nc, names.chat, filter) };
    // Fan-out never reports having passed a post that was purged before it could read it.
    await waitForFanOut(nc, posts, FAN_OUT_MS.usual);
    const { lastSeq } = await streamState(store, names.chat);
    const request = { ...(channel !== undefined && { filter }), seq: lastSeq + 1 };
    const { purged } = await administer(nc, "removing history", ({ streams }) => streams.purge(names.chat, request));
    await waitForFanOut(nc, posts, FAN_OUT_MS.slow);
    await removeCopies(nc, { ...posts, lastSeq });
    context.cleaner.noteRemovals(names.chat, names.dlv);
    return { removed: purged };
  }
}
