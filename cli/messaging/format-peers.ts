/** Labels the peers in a listing, showing owner tokens only where they are needed to tell peers apart. */
import { peerLabel } from "../../shared/messaging/client/publish/peer-label.ts";
import { parseDotForm } from "../../shared/core/contract/principals.ts";
import { oneLine } from "../core/output/text.ts";
import type { Names } from "../../shared/identity/contract/people.ts";

export type PeerLabels = {
  readonly label: (peer: Parameters<typeof peerLabel>[0]) => string;
  /** Lines to print below the listing. */
  readonly footer: readonly string[];
};

/**
 * `viewerOwner` is the user's own owner token, which labels omit. It is `undefined` for an operator or observer; if all
 * peers then have the same owner, the footer names it once instead of every row.
 */
export function peerLabels(ids: readonly string[], viewerOwner: string | undefined, names?: Names): PeerLabels {
  const owners = [...new Set(ids.map((id) => parseDotForm(id)?.owner))];
  const commonOwner = viewerOwner === undefined && owners.length === 1 ? owners[0] : undefined;
  return {
    label: (peer) => oneLine(peerLabel(peer, viewerOwner ?? commonOwner, names)),
    footer: commonOwner === undefined ? [] : ["", `Owner: ${commonOwner}`],
  };
}
