/**
 * Reports whether fan-out has removed the copies that a member may no longer read after its read list changed (§8).
 * `revision` is the new list's sequence in the ACL bucket. Once the `acl` field of the member group's marker reaches
 * it, those copies are gone, and no batch of copies authorised by an older list can be stored.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { retry } from "../../../shared/core/async/retry.ts";
import {
  type GroupCountSetting,
  currentGroupCount,
  matchesGroupCount,
  readMarker,
} from "../../../shared/messaging/server/markers.ts";
import { type AclSweptArgs, ACL_SWEEP_WAIT_MS } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { groupOf } from "../../../shared/messaging/rows.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";

const POLL_MS = 50;

export type SweepStatusDeps = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly setting: GroupCountSetting;
};

/** Waits a limited time for the sweep. False is not a failure: the next writer sweeps before it copies anything. */
export function isSwept(
  { nc, space, setting }: SweepStatusDeps,
  { owner, actor, uid, revision }: AclSweptArgs,
  signal: AbortSignal,
): Promise<boolean> {
  const lifecycle = ledgerKey.acl({ owner, actor }, uid);
  return retry({ until: Boolean, delay: POLL_MS, timeoutMs: ACL_SWEEP_WAIT_MS, signal }, async () => {
    // If the group count changes between these reads, the next iteration sees the new one.
    const groups = await currentGroupCount(nc, space, setting);
    const { row } = await readMarker(nc, { space, group: groupOf(lifecycle, groups) });
    return row !== undefined && matchesGroupCount(row, groups) && row.acl >= revision;
  });
}
