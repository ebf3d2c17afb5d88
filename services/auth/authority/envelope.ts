/**
 * Compares permissions for delegation (§9). Each of a child's entries must be contained in a single entry of its
 * parent. Being covered by several entries together is not enough.
 */
import { containedIn, minimalList } from "../../../shared/core/contract/channels.ts";
import {
  CapabilityName,
  containsCapability,
  sortedCapabilities,
} from "../../../shared/endpoints/contract/wire/capabilities.ts";

/** An actor's permissions. Channel entries may contain NATS wildcards. */
export type ActorPermissions = {
  readonly allowSubscribe: readonly string[];
  readonly allowPublish: readonly string[];
  readonly role?: string | undefined;
  readonly capabilities: readonly string[];
};

/** Describes a permission that the child has and the parent lacks, or returns `undefined`. */
export function excessPermission(parent: ActorPermissions, child: ActorPermissions): string | undefined {
  const reads = child.allowSubscribe.find((entry) => containedIn(parent.allowSubscribe, entry) === undefined);
  if (reads !== undefined) return `it reads ${reads}`;
  const posts = child.allowPublish.find((entry) => containedIn(parent.allowPublish, entry) === undefined);
  if (posts !== undefined) return `it posts to ${posts}`;
  if (child.role !== undefined && child.role !== parent.role) return `it holds the role ${child.role}`;
  const capability = child.capabilities.find(
    (inner) => !parent.capabilities.some((outer) => containsCapability(outer, inner)),
  );
  return capability === undefined ? undefined : `it has the capability ${capability}`;
}

/** Like `excessPermission`, but a parent with `assign-roles` may delegate any role. */
export function excessDelegation(parent: ActorPermissions, child: ActorPermissions): string | undefined {
  const assignsRoles = parent.capabilities.includes(CapabilityName.AssignRoles);
  return excessPermission(parent, assignsRoles ? { ...child, role: undefined } : child);
}

/** Returns the canonical form, so that equal grants produce equal rows. */
export function normalisePermissions(lists: ActorPermissions): {
  allowSubscribe: string[];
  allowPublish: string[];
  role?: string;
  capabilities: string[];
} {
  return {
    allowSubscribe: minimalList(lists.allowSubscribe),
    allowPublish: minimalList(lists.allowPublish),
    ...(lists.role === undefined ? {} : { role: lists.role }),
    capabilities: sortedCapabilities(lists.capabilities),
  };
}

/** Intersects two channel lists entry by entry. The result is never wider than either. */
export function intersectChannelLists(left: readonly string[], right: readonly string[]): string[] {
  return minimalList([
    ...left.filter((entry) => containedIn(right, entry) !== undefined),
    ...right.filter((entry) => containedIn(left, entry) !== undefined),
  ]);
}
