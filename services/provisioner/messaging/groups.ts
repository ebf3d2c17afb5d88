/** `groups-set`: stores the desired number of member groups. The delivery service applies it and reports progress. */
import type { z } from "zod";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { AUTOMATIC_GROUPS_KEY, SPACE_KEY } from "../../../shared/messaging/contract/channel-config.ts";
import type { SpaceSettings } from "../../../shared/core/contract/space-settings.ts";
import type { GroupsSetArgs } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { parseSettings } from "../../../shared/daemon/space-settings.ts";

/** Reads the current settings. Those in the context date from when the space was opened. */
export async function readCurrentSettings(context: SpaceContext): Promise<SpaceSettings> {
  return parseSettings((await bucketOf(context, "channels").get(SPACE_KEY))?.value);
}

/** Idempotent. Also returns the previous setting. */
export async function groupsSet(context: SpaceContext, { groups, automatic }: z.infer<typeof GroupsSetArgs>) {
  if (context.settings.auth === "open") {
    throw new CotalError(ErrorCode.FailedPrecondition, "an open space has no offline delivery, so it has no groups", {
      outcome: Outcome.NotExecuted,
      next: "create a space without --open",
    });
  }
  const channels = bucketOf(context, "channels");
  // Both rows are written even if unchanged, so that an automatic change in progress fails (`spread-groups.ts`).
  await channels.update(AUTOMATIC_GROUPS_KEY, () => (automatic === true ? [groups] : []));
  let before = groups;
  await channels.update(SPACE_KEY, (current) => {
    const stored = parseSettings(current);
    before = stored.groups;
    return { ...stored, groups };
  });
  return { wanted: groups, before };
}
