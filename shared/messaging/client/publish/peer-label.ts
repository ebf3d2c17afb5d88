/** Labels a peer so that it cannot pass for another. A peer chooses its own display name; only its id is verified. */
import { parseDotForm } from "../../../core/contract/principals.ts";
import type { Notice } from "../inbox/item.ts";
import { addressLabel } from "../../../identity/contract/people.ts";

const PLAIN_NAME = /^[\w-]+$/;

/**
 * Formats a peer's name for display, so that one peer cannot pass for another.
 *
 * Returns `carol` only for the actor `carol` of the viewer's own owner. Any other display name is followed by the
 * verified address: `Carol (c2)` for the viewer's own actor `c2`, and `carol (u_….x)` for another owner's actor.
 * A name that is not one plain word is quoted, so that it cannot imitate an address or the text around it.
 * With `names`, which maps owner tokens to the names from `listPeople`, a person is `alice` and her actor `alice.x`.
 * @example console.log(`${peerLabel(item.from, session.me.principal.owner)}: ${item.text}`);
 */
export function peerLabel(
  { id, name }: { readonly id: string; readonly name?: string | undefined },
  viewerOwner: string | undefined,
  names?: Readonly<Record<string, string>>,
): string {
  const address = addressLabel(id, viewerOwner, names);
  if (name === undefined || name === address || (address !== id && name === parseDotForm(id)?.actor)) return address;
  return `${PLAIN_NAME.test(name) ? name : JSON.stringify(name)} (${address})`;
}

/**
 * Describes who took a role request. Use it instead of the notice's own text, which has only unverified display names.
 * @example if (item.kind === "dm" && item.notice) console.log(describeNotice(item.notice, session.me.principal.owner));
 */
export function describeNotice({ seq, role, taker, previous }: Notice, viewerOwner: string | undefined): string {
  const before = previous === undefined ? "" : `, previously taken by ${peerLabel(previous, viewerOwner)}`;
  return `${peerLabel(taker, viewerOwner)} has taken your request ${seq} to role ${role}${before}`;
}
