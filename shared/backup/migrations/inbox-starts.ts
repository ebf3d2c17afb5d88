/**
 * Finds where the direct messages of a name's earlier actors end in a backup. Version 0.6.0 could save an inbox's position
 * as 1 by mistake, and a backup does not say where an inbox began.
 */
import { spaceNames } from "../../core/contract/names.ts";
import { dotForm } from "../../core/contract/principals.ts";
import { FrontierRow, UidRow } from "../../identity/rows/ledger.ts";
import { parseJson } from "../../core/contract/json.ts";
import { Line, partFile } from "../format.ts";
import { readLines } from "../lines.ts";

/** Starts the id of the operation with which a restore retires lifecycles. Their successors continue the same inboxes. */
export const RESTORE_OP_PREFIX = "restore-";

/** Returns the first sequence after the last retirement of each `owner.actor` that has had one. */
export async function startsAfterRetirements(folder: string, space: string): Promise<Map<string, number>> {
  const nameByUid = new Map<string, string>();
  const retirements: (FrontierRow & { readonly at: number })[] = [];
  for await (const { data, at } of readLines(folder, partFile("records"), Line)) {
    const value = parseJson(Buffer.from(data, "base64"));
    const reservation = UidRow.safeParse(value).data;
    if (reservation !== undefined) nameByUid.set(reservation.lifecycleUid, dotForm(reservation));
    const frontier = FrontierRow.safeParse(value).data;
    if (frontier !== undefined && !frontier.opId.startsWith(RESTORE_OP_PREFIX)) retirements.push({ ...frontier, at });
  }
  const starts = new Map<string, number>();
  if (retirements.length === 0) return starts;
  const oldestAt = await oldestMessageTime(folder);
  for (const { lifecycleUid, streams, at } of retirements) {
    const name = nameByUid.get(lifecycleUid);
    // If all messages are newer, none was for that actor. A replaced stream may also have used the sequences again.
    if (name === undefined || oldestAt > at) continue;
    const lastSeq = streams[spaceNames(space).dm] ?? 0;
    starts.set(name, Math.max(starts.get(name) ?? 1, lastSeq + 1));
  }
  return starts;
}

async function oldestMessageTime(folder: string): Promise<number> {
  for await (const { at } of readLines(folder, partFile("dm"), Line)) return at;
  return Infinity;
}
