/** The check of `cotal doctor` for file quotas that are nearly used up. */
import { isUnreachable } from "../../shared/core/contract/errors.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { FILES_CLUSTER } from "../../shared/messaging/contract/files.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";

export const FILES_CHECK = "files";
const NEARLY_FULL = 0.9;
const DEADLINE = { deadlineMs: 5000 };

/** The check is skipped if the delivery service does not answer, which its own check reports. */
function skipIfUnreachable(error: unknown): undefined {
  if (!isUnreachable(error)) throw error;
  return undefined;
}

export async function fileFindings({ call }: { readonly call: Call }): Promise<Finding[] | undefined> {
  const usage = await callBuiltin(call, FILES_CLUSTER, "file-usage", {}, DEADLINE).catch(skipIfUnreachable);
  if (usage === undefined) return undefined;
  return [
    ...nearlyFull("this space", usage.bytes, usage.spaceBytes, "COTAL_DELIVERY_FILE_SPACE_MIB"),
    ...usage.owners.flatMap(({ owner, bytes }) =>
      nearlyFull(`the owner ${owner}`, bytes, usage.quotaBytes, "COTAL_DELIVERY_FILE_QUOTA_MIB"),
    ),
  ];
}

function nearlyFull(who: string, bytes: number, limit: number, setting: string): Finding[] {
  if (bytes < limit * NEARLY_FULL) return [];
  const message = `the files of ${who} take ${mebibytes(bytes)} of ${mebibytes(limit)} MiB, and uploads fail at that limit`;
  return [
    {
      check: FILES_CHECK,
      level: "warning",
      message,
      next: `raise ${setting}, or lower COTAL_DELIVERY_FILE_RETENTION_SECONDS`,
    },
  ];
}

const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20);
