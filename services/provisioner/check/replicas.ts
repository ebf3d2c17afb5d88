/** Names the broker servers whose replicas of the space's streams are missing. */
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { readStreamHealth } from "../stream-health.ts";
import { warning } from "./finding.ts";

export async function missingReplicas({ store, space, settings }: SpaceContext): Promise<Finding[]> {
  if (settings.replicas === 1) return [];
  const servers = new Set((await readStreamHealth(store, space)).flatMap(({ missing }) => missing));
  return [...servers].map((server) =>
    warning(
      "stream replicas",
      `server ${server} is not storing its replicas of the space's streams`,
      "check that it is running, can reach the other servers and has free disk space; do not stop another server",
    ),
  );
}
