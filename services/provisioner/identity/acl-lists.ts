/**
 * The three channel lists of an agent (§9) and their defaults.
 *
 * `subscribe` is what it joins at start, `allowSubscribe` what it may read, `allowPublish` what it
 * may post to. Invariant: each entry of `subscribe` lies within one entry of `allowSubscribe`.
 */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { channelPattern, containedIn } from "../../../shared/core/contract/channels.ts";

export type ChannelLists = {
  readonly subscribe: readonly string[];
  readonly allowSubscribe: readonly string[];
  readonly allowPublish: readonly string[];
};

/** Resolves the lists: the read ACL defaults to `subscribe`, the post ACL to nothing. */
export function channelLists(lists: {
  readonly subscribe?: readonly string[] | undefined;
  readonly allowSubscribe?: readonly string[] | undefined;
  readonly allowPublish?: readonly string[] | undefined;
}): ChannelLists {
  const subscribe = unique(lists.subscribe ?? []);
  const allowSubscribe = lists.allowSubscribe === undefined ? subscribe : unique(lists.allowSubscribe);
  const uncovered = subscribe.find((entry) => containedIn(allowSubscribe, entry) === undefined);
  if (uncovered !== undefined) {
    throw badRequest(
      `${uncovered} is not covered by any single entry of the read list (${allowSubscribe.join(", ") || "empty"})`,
      "widen the read list, or leave that channel out",
    );
  }
  return { subscribe, allowSubscribe, allowPublish: unique(lists.allowPublish ?? []) };
}

function unique(list: readonly string[]): string[] {
  return [...new Set(list.map((name) => channelPattern(name)))];
}
