/** The page of one approval. */
import type { VNode } from "preact";
import type { Approval } from "../../../shared/sdk/index.ts";
import type { Live } from "../data/live.ts";
import { application } from "../extension.ts";
import { Empty, Header, Loaded } from "../ui/elements.tsx";
import { ApprovalCard } from "./approvals.tsx";

type Props = { id: string; live: Live<Approval[]> };

export function ApprovalView(props: Props): VNode {
  return application ? <application.ApprovalView {...props} /> : <PlainApproval {...props} />;
}

/** `ifGone` is shown once the approval no longer waits. */
export function PlainApproval({ id, live, ifGone }: Props & { ifGone?: VNode }): VNode {
  const item = live.data?.find((each) => each.id === id);
  const gone = (
    <>
      <Empty icon="approvals" title="This approval is not waiting for you">
        It was answered, has ended, or is someone else's. <a href="/approvals">See those that are waiting</a>.
      </Empty>
      {ifGone}
    </>
  );
  return (
    <>
      <Header title="Approval" />
      <div class="page">
        <Loaded live={live} needs="approve">
          {() => <div class="stack narrow">{item ? <ApprovalCard item={item} /> : gone}</div>}
        </Loaded>
      </div>
    </>
  );
}
