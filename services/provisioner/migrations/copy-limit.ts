/** Releases up to 0.9.0 kept only each member's newest 1,000 copies of posts, whether or not it had read them. */
import { historyLimits, setHistoryLimits } from "../../../shared/core/broker/streams/limits.ts";
import type { MigrationContext } from "./context.ts";

const EARLIER_DEFAULT = 1000;

/** Any other count, and an age, are the operator's choice. */
export async function removeCopyLimit({ store, names }: MigrationContext, onItem: () => void): Promise<void> {
  const limits = await historyLimits(store, names.dlv);
  if (limits.maxPerSubject !== EARLIER_DEFAULT) return;
  await setHistoryLimits(store, names.dlv, { ...limits, maxPerSubject: null });
  onItem();
}
