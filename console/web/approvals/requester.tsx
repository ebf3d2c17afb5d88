/** Says whom a tool call or a run is for, and what the agent was asked. */
import { type VNode, createContext } from "preact";
import { useContext } from "preact/hooks";
import type { HeldCall } from "../../../shared/checkpoints/contract/held-call.ts";
import { Facts } from "../ui/elements.tsx";
import { Revealed } from "../ui/revealed.tsx";

/** Returns the label of an `owner.actor` for the signed-in user. */
export const ActorLabel = createContext((id: string): string => id);

export function HeldCallFacts({ call }: { call: HeldCall }): VNode | null {
  const { requester, request, requestText } = call;
  const labelOf = useContext(ActorLabel);
  if (requester === undefined || (call.isOwnAgent === true && request === undefined)) return null;
  const { id, name, thread } = requester;
  const facts = {
    Requester: <span title={id}>{name === undefined ? labelOf(id) : <Revealed text={JSON.stringify(name)} />}</span>,
    Thread: thread === undefined || thread === request ? undefined : <Revealed text={thread} />,
    Request: request && <span class="mono">{request}</span>,
  };
  return (
    <>
      <Facts facts={facts} />
      {requestText && (
        <p class="prompt muted">
          The agent was asked: <Revealed text={requestText} />
        </p>
      )}
    </>
  );
}
