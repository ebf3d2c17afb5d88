/** Finds members with many unread posts, whose copies no limit removes. */
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { LARGE_BACKLOG, inboxesLargerThan } from "../../../shared/messaging/server/backlogs.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { warning } from "../finding.ts";

const MAX_NAMED = 10;

/** Names the largest inboxes. `cotal pending` lists them all. */
export async function backlogs(context: SpaceContext): Promise<Finding[]> {
  const findings: Finding[] = [];
  for await (const { member, backlog } of inboxesLargerThan(context, LARGE_BACKLOG)) {
    if (backlog <= LARGE_BACKLOG) continue;
    const message = `${dotForm(member.principal)} has ${backlog} unread posts, which are stored until it reads them`;
    findings.push(warning("backlog", message, "start it, or revoke it for good; cotal pending lists every inbox"));
    if (findings.length === MAX_NAMED) break;
  }
  return findings;
}
