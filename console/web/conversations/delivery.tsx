/** Shows the delivery status of one of the user's messages. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Message } from "../../server/api/conversations.ts";
import type { Result } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import type { Target } from "./messages.ts";

type Props = { kind: Target["kind"]; message: Message };

const PHRASES = {
  confirmed: "Handled by",
  handed: "Delivered to",
  unsettled: "Delivered to",
  copying: "Waiting for",
  waiting: "Waiting for",
  gone: "No longer stored for",
  ended: "No longer tracked for",
  later: "Not delivered to",
  unknown: "Unknown for",
};
const MAX_NAMED = 3;

/** Follows the status if `isTracked` (one of the user's latest messages), and otherwise only after the user asks. */
export function Delivery({ isTracked, ...props }: Props & { isTracked: boolean }): VNode {
  const [isRequested, request] = useState(false);
  return isTracked || isRequested ? (
    <Status {...props} />
  ) : (
    <button class="quiet" onClick={() => request(true)}>
      Sent · check delivery
    </button>
  );
}

function Status({ kind, message: { id, seq } }: Props): VNode {
  const { data } = useQuery("delivery", { kind, id, seq }, [`delivery:${kind}:${seq}:${id}`]);
  return <small>{data === undefined ? "Sent" : describe(data)}</small>;
}

function describe({ recipients, isPartial }: Result<"delivery">): string {
  const groups = [...Map.groupBy(recipients, ({ state }) => PHRASES[state])].map(
    ([phrase, group]) =>
      `${phrase} ${group.length > MAX_NAMED ? `${group.length} recipients` : group.map(({ label }) => label).join(", ")}`,
  );
  if (groups.length === 0) return "Sent · no tracked recipients";
  return [...groups, ...(isPartial ? ["others not shown"] : [])].join(" · ");
}
