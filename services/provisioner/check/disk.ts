/** Checks the space's disk quota, and the broker's. When either is used up, the broker rejects every message (§8). */
import { administer } from "../../../shared/core/broker/admin.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { error, warning } from "../finding.ts";
import { hasRoom } from "../retention/reserve.ts";

const FREE_SPACE = "free space with cotal run prune or cotal limits set";
const ERROR_RATIO = 0.95;
const WARNING_RATIO = 0.8;

export async function disk({ store, space }: SpaceContext): Promise<Finding[]> {
  const info = await administer(store, "read account info", (manager) => manager.getAccountInfo());
  const [used, quota] = [info.storage, info.limits.max_storage];
  if (quota <= 0 || used < quota * WARNING_RATIO) {
    if (await hasRoom({ store, space })) return [];
    return [
      error("disk", "the broker's storage is full, so it rejects writes", `${FREE_SPACE}, or raise the broker's limit`),
    ];
  }
  const finding = used < quota * ERROR_RATIO ? warning : error;
  return [
    finding(
      "disk",
      `the space uses ${Math.floor((used / quota) * 100)} % of its ${quota}-byte quota`,
      `${FREE_SPACE}, or raise the quota with the trust program: space --space ${space} --disk-bytes N`,
    ),
  ];
}
