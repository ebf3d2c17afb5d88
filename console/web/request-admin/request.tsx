/** One request or run in its tree, with the operator's actions. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type NameOf, describeUsage, otherRequester, recipientOf } from "../../../cli/requests/operator/describe.ts";
import type { RequestTree } from "../../../cli/requests/operator/tree-shape.ts";
import { type Me, call } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import { navigate, pathOf } from "../data/router.ts";
import { Badge, Facts, Header, Loaded } from "../ui/elements.tsx";
import { capitalise, clock, shortId } from "../ui/format.ts";
import { DialogButton } from "../ui/forms.tsx";
import { Calls } from "./calls.tsx";
import { EraseButton, type Erasure, ErasureReport } from "./erase.tsx";
import { Tree, stateLabel } from "./tree.tsx";

type Details = NonNullable<RequestTree["details"]>;
type Props = { details: Details; nameOf: NameOf; onErased: (erasure: Erasure) => void };

const RETRIABLE: readonly string[] = ["failed", "expired", "cancelled"];

export function RequestView({ id, me }: { id: string; me: Me }): VNode {
  const live = useQuery("requestTree", { id }, [`request-tree:${id}`]);
  const [erasure, setErasure] = useState<Erasure>();
  const runs = sendingRuns(live.data?.nodes ?? []);
  const nameOf: NameOf = (address) => runs.get(address) ?? shortId(address, me);
  return (
    <Loaded live={live}>
      {(tree) => (
        <>
          {tree.details ? (
            <RequestSummary details={tree.details} nameOf={nameOf} onErased={setErasure} />
          ) : (
            <RunSummary tree={tree} />
          )}
          <div class="page" role="group" aria-label="Request" tabIndex={0}>
            {erasure && <ErasureReport erasure={erasure} />}
            {tree.gaps.map((gap) => (
              <div key={gap} class="notice warn">
                {gap}
              </div>
            ))}
            <Tree tree={tree} nameOf={nameOf} />
            {tree.details && <Texts details={tree.details} />}
            <Calls tree={tree} nameOf={nameOf} />
          </div>
        </>
      )}
    </Loaded>
  );
}

/** The name of each run in the tree, by the address with which it sends its requests. */
function sendingRuns(nodes: RequestTree["nodes"]): Map<string, string> {
  return new Map(
    nodes.flatMap(({ request, depth }, index) => {
      const parent = nodes.slice(0, index).findLast((node) => node.depth < depth);
      return request !== undefined && parent?.type === "run" ? [[request.sender, `run ${parent.name}`] as const] : [];
    }),
  );
}

const linkTo = (id: string | undefined): VNode | undefined =>
  id === undefined ? undefined : (
    <a class="mono" href={pathOf("requests", id)}>
      {id}
    </a>
  );

function RunSummary({ tree: { id, nodes } }: { tree: RequestTree }): VNode {
  const { name = id, forkedAs } = nodes.find((node) => node.id === id) ?? {};
  return (
    <Header title={`Run ${name}`} detail={<span class="mono">{id}</span>}>
      {forkedAs && <span>Forked as {linkTo(forkedAs)}</span>}
      <a class="button" href={pathOf("runs", id)}>
        Open the run
      </a>
    </Header>
  );
}

function RequestSummary({ details, nameOf, onErased }: Props): VNode {
  const { id, state, sender, thread, contextId, createdAt, endedAt, expiresAt, retryOf, retriedAs, erasedAt } =
    details.request;
  const facts = {
    From: nameOf(sender),
    For: otherRequester(details.request, nameOf),
    Thread: contextId ?? thread,
    Sent: clock(createdAt),
    Expires: endedAt === undefined ? clock(expiresAt) : undefined,
    Usage: describeUsage(details.usage),
    "Retry of": linkTo(retryOf),
    "Retried as": linkTo(retriedAs),
    Erased: erasedAt === undefined ? undefined : clock(erasedAt),
    Id: <span class="mono">{id}</span>,
  };
  return (
    <>
      <Header title={`Request to ${recipientOf(details.request, nameOf)}`} detail={<Badge state={stateLabel(state)} />}>
        <Actions details={details} nameOf={nameOf} onErased={onErased} />
      </Header>
      <div class="summary">
        <Facts facts={facts} />
      </div>
    </>
  );
}

function Actions({ details: { request, whyNoRetry }, nameOf, onErased }: Props): VNode {
  const { id, sender, endedAt } = request;
  const cancel = async (): Promise<void> => {
    const { state } = await call("cancelAnyRequest", { id });
    if (state !== "cancelled") throw new Error(`the request had already ended as ${state}`);
  };
  const retry = async (): Promise<void> =>
    navigate(pathOf("requests", (await call("retryRequest", { id })).request.id));
  return (
    <>
      {endedAt === undefined && (
        <DialogButton title="Cancel request" confirm="Cancel it" tone="danger" onSubmit={cancel}>
          <p>
            This interrupts its agent, and cancels the requests that were made for it. What is already done stays done.
          </p>
        </DialogButton>
      )}
      {whyNoRetry === undefined && (
        <DialogButton title="Retry" confirm="Send it again" tone="primary" onSubmit={retry}>
          <p>
            This sends the same content again as a new request from {nameOf(sender)}, who gets the answer. The agent may
            repeat what it had already done.
          </p>
        </DialogButton>
      )}
      <EraseButton request={request} onErased={onErased} />
    </>
  );
}

function Texts({ details: { request, text, reply, whyNoRetry } }: { details: Details }): VNode {
  const { state, erasedAt, retriedAs } = request;
  const hasAnswer = state === "answered" || state === "needs-input";
  const textOrAbsence = (value: string | undefined): VNode =>
    value === undefined ? (
      <p class="muted">{erasedAt === undefined ? "No longer stored." : "Erased."}</p>
    ) : (
      <p>{value}</p>
    );
  return (
    <>
      <div class="pair request-texts">
        {/* A role's request is not kept once it is answered, unless the role keeps its text. */}
        {(text !== undefined || !hasAnswer) && (
          <div class="card">
            <h2>Request</h2>
            {textOrAbsence(text)}
          </div>
        )}
        {(reply !== undefined || hasAnswer || state === "failed") && (
          <div class="card">
            <h2>{hasAnswer ? "Reply" : "Reason"}</h2>
            {textOrAbsence(reply)}
          </div>
        )}
      </div>
      {RETRIABLE.includes(state) && whyNoRetry && !retriedAs && <small>{capitalise(whyNoRetry)}.</small>}
    </>
  );
}
