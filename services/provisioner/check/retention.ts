/** Suggests a retention once finished work takes up a noticeable amount of space. */
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import { readWorkLimits } from "../../../shared/daemon/retention.ts";
import type { SpaceContext } from "../context.ts";
import { warning } from "./finding.ts";

const MB = 1e6;
/** About 1,000 workflow runs with an agent each. */
const NOTICEABLE_BYTES = 10 * MB;

export async function retention({ store, space, names }: SpaceContext): Promise<Finding[]> {
  if ((await readWorkLimits(store, space)).retentionSeconds !== null) return [];
  const streams = [names.epf, names.wfj, bucketStream(names.bucket.workflow)];
  const states = await Promise.all(streams.map((stream) => streamState(store, stream)));
  const bytes = states.reduce((sum, state) => sum + state.bytes, 0);
  if (bytes < NOTICEABLE_BYTES) return [];
  const message = `runs and results take ${Math.round(bytes / MB)} MB, and the space has no retention that removes finished work`;
  return [warning("retention", message, "set one, for example with cotal limits set work --age 30d")];
}
