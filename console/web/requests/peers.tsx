/** The peers that have been asked for a request. Only the operator may read its tree. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { RequestEntry } from "../../../shared/requests/contract/admin.ts";
import { stateLabel } from "../request-admin/tree.tsx";
import { type Me, type Result, call } from "../data/api.ts";
import { useLive } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { Badge } from "../ui/elements.tsx";
import { shortId } from "../ui/format.ts";

type Tree = Result<"requestTree">;

const SHOWN = 8;

const isOpen = ({ nodes }: Tree): boolean => nodes.some(({ endedAt }) => endedAt === undefined);

export function Peers({ me, id }: { me: Me; id: string }): VNode | null {
  // A tree in which everything has ended is not followed or loaded again.
  const [isFollowed, setFollowed] = useState(false);
  const load = async (previous?: Tree) => (previous && !isOpen(previous) ? previous : call("requestTree", { id }));
  const { data, error } = useLive(id, load, isFollowed ? [`request-tree:${id}`] : []);
  useEffect(() => setFollowed(data !== undefined && isOpen(data)), [data]);
  if (data === undefined) return error ? <small>Its peers cannot be shown: {error.message}.</small> : null;
  const asked = data.nodes.flatMap(({ request }) => (request === undefined || request.id === id ? [] : [request]));
  if (asked.length === 0) return null;
  const nameOf = ({ to }: RequestEntry): string => ("role" in to ? to.role : `@${shortId(to.agent, me)}`);
  return (
    <div class="row asked-peers" role="group" aria-label="Peers">
      <small>{asked.some(({ endedAt }) => endedAt === undefined) ? "Asking" : "Asked"}</small>
      {asked.slice(0, SHOWN).map((request) => (
        <a key={request.id} href={pathOf("requests", request.id)}>
          <bdi>{nameOf(request)}</bdi> <Badge state={stateLabel(request.state)} />
        </a>
      ))}
      {asked.length > SHOWN && <a href={pathOf("requests", id)}>and {asked.length - SHOWN} more</a>}
    </div>
  );
}
