/**
 * The migrations of a space. The provisioner runs them before it serves, and the other daemons wait for that.
 *
 * Several provisioners may run one at the same time, beside the daemons of the previous release. So every write is a
 * compare-and-set, and a migration removes only forms that the previous release no longer writes.
 */
import { verifyStreams } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../../shared/core/broker/streams/resources.ts";
import type { Migration } from "../../../shared/daemon/migrations/migrate.ts";
import { isUpgrade, upgradeStreams } from "../../../shared/daemon/migrations/stream-settings.ts";
import { allowBatchPulls } from "./batch-pulls.ts";
import type { MigrationContext } from "./context.ts";
import { nameConversations } from "./conversations.ts";
import { removeCopyLimit } from "./copy-limit.ts";
import { markEarlierGrants } from "./service-grants.ts";

/** Raise `DATA_VERSIONS.space` with each new entry. */
export const SPACE_MIGRATIONS: readonly Migration<MigrationContext>[] = [
  { title: "Turn on the streams' newer settings", run: enableStreamSettings },
  { title: "Allow batch pulls from inboxes and role queues", run: allowBatchPulls },
  { title: "Keep services' callers from passing their access on", run: markEarlierGrants },
  { title: "Name the conversations of open requests", run: nameConversations },
  { title: "Keep every unread copy of a post", run: removeCopyLimit },
];

async function enableStreamSettings(context: MigrationContext, onItem: () => void): Promise<void> {
  const { store, space, replicas } = context;
  const drift = await verifyStreams(store, spaceStreams(space, { replicas }));
  for (const stream of new Set(drift.filter((each) => isUpgrade(space, each)).map((each) => each.stream))) {
    const ofStream = drift.filter((each) => each.stream === stream);
    await context.withUpgrader((upgrader) => upgradeStreams(upgrader, space, ofStream));
    onItem();
  }
}
