/**
 * The `artifacts` read: returns contract artifacts by digest.
 *
 * Artifacts are returned as stored. Clients verify each digest, so a corrupt artifact can be identified and does not
 * affect the others.
 */
import type { z } from "zod";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { dataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import type { Mediator } from "./dependencies.ts";
import { maxReplyBytes } from "./reply-limits.ts";
import type { ArtifactsAnswer, ArtifactsArgs } from "../../../shared/endpoints/contract/registry.ts";

const MAX_BYTES = 600_000;

/** Invalid UTF-8 is replaced instead of throwing, and the client then sees a digest mismatch. */
const utf8 = new TextDecoder();

/** Returns as many artifacts as fit in one reply, and lists the remaining digests in `left`. */
export async function artifacts(
  mediator: Mediator,
  { digests }: z.infer<typeof ArtifactsArgs>,
): Promise<z.infer<typeof ArtifactsAnswer>> {
  const { space, store, names } = mediator;
  const maxBytes = maxReplyBytes(mediator, MAX_BYTES);
  const requested = [...new Set(digests)];
  const found: { digest: string; text: string }[] = [];
  const missing: string[] = [];
  let bytes = 0;
  for (const [index, digest] of requested.entries()) {
    // `epc` is the stream of endpoint contracts.
    const entry = await leaderLast(store, names.epc, dataSubject(space, { category: "epc", digest }));
    if (entry === undefined) {
      missing.push(digest);
      continue;
    }
    const artifact = { digest, text: utf8.decode(entry.data) };
    bytes += Buffer.byteLength(JSON.stringify(artifact));
    if (bytes > maxBytes && found.length > 0) return { artifacts: found, missing, left: requested.slice(index) };
    found.push(artifact);
  }
  return { artifacts: found, missing };
}
