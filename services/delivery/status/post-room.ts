/** Tells a sender how many more posts it can store before history drops one that fan-out has yet to copy. */
import { directCount } from "../../../shared/core/broker/storage/pages.ts";
import { historyLimits } from "../../../shared/core/broker/streams/limits.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { type DeliveryStatusDeps, fanoutProgress } from "./tiers.ts";
import { classOf } from "./trace.ts";

/** Returns `undefined` if there is no such limit. */
export async function postRoom(
  deps: DeliveryStatusDeps,
  sender: Principal,
  channel: string,
): Promise<number | undefined> {
  const { store, space } = deps;
  const { chat } = spaceNames(space);
  const [{ maxPerSubject }, deliveryClass, { fanout }] = await Promise.all([
    historyLimits(store, chat),
    classOf(deps, channel),
    fanoutProgress(deps),
  ]);
  if (maxPerSubject === null || deliveryClass === "live") return undefined;
  const uncopied = await directCount(store, chat, spaceSubjects(space).chat(sender, channel), fanout.copied + 1);
  return Math.max(0, maxPerSubject - uncopied);
}
