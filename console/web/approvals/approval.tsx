/** The page of one approval. For a change, that is its review. */
import type { VNode } from "preact";
import type { Approval } from "../../../shared/sdk/index.ts";
import { useSaved } from "../conversations/saved.ts";
import type { Live } from "../data/live.ts";
import { type Draft, noteOf } from "../review/comments.ts";
import type { ReviewProps } from "../review/review.tsx";
import { Empty, Header, Loaded } from "../ui/elements.tsx";
import { ApprovalCard, isChange, runOf } from "./approvals.tsx";
import { useModule } from "./on-demand.ts";

const NO_DRAFT: Draft = { note: "", comments: [] };

export function ApprovalView({ id, live }: { id: string; live: Live<Approval[]> }): VNode {
  const [draft, setDraft] = useSaved(`draft review ${id}`, NO_DRAFT);
  const onDraft = (next = NO_DRAFT): void => setDraft(next);
  const item = live.data?.find((each) => each.id === id);
  const run = item && isChange(item) ? runOf(item) : undefined;
  if (item && run) return <LoadedReview item={item} runId={run.runId} draft={draft} onDraft={onDraft} />;
  return (
    <>
      <Header title="Approval" />
      <div class="page">
        <Loaded live={live} needs="approve">
          {() => (
            <div class="stack narrow">{item ? <ApprovalCard item={item} /> : <Gone {...{ draft, onDraft }} />}</div>
          )}
        </Loaded>
      </div>
    </>
  );
}

function LoadedReview(props: ReviewProps): VNode {
  return (
    <Loaded live={useModule(() => import("../review/review.tsx"))}>{({ Review }) => <Review {...props} />}</Loaded>
  );
}

function Gone({ draft, onDraft }: Pick<ReviewProps, "draft" | "onDraft">): VNode {
  const note = noteOf(draft);
  return (
    <>
      <Empty icon="approvals" title="This approval is not waiting for you">
        It was answered, has ended, or is someone else's. <a href="/approvals">See those that are waiting</a>.
      </Empty>
      {note !== "" && (
        <div class="card stack">
          <p class="notice warn">These comments may not have been sent. Copy any that you still need.</p>
          <pre>{note}</pre>
          <div class="row end">
            <button onClick={() => onDraft()}>Discard</button>
          </div>
        </div>
      )}
    </>
  );
}
