/** The page of one approval. For a change, that is its review. */
import type { VNode } from "preact";
import type { Approval } from "../../../shared/sdk/index.ts";
import { PlainApproval } from "../../../console/web/approvals/approval.tsx";
import { runOf } from "../../../console/web/approvals/approvals.tsx";
import { useModule } from "../../../console/web/approvals/on-demand.ts";
import { useSaved } from "../../../console/web/conversations/saved.ts";
import type { Live } from "../../../console/web/data/live.ts";
import { Loaded } from "../../../console/web/ui/elements.tsx";
import { isChange } from "./approvals.tsx";
import { type Draft, noteOf } from "./review/comments.ts";
import type { ReviewProps } from "./review/review.tsx";

const NO_DRAFT: Draft = { note: "", comments: [] };

export function ReviewOrApproval({ id, live }: { id: string; live: Live<Approval[]> }): VNode {
  const [draft, setDraft] = useSaved(`draft review ${id}`, NO_DRAFT);
  const onDraft = (next = NO_DRAFT): void => setDraft(next);
  const item = live.data?.find((each) => each.id === id);
  const run = item && isChange(item) ? runOf(item) : undefined;
  if (item && run) return <LoadedReview item={item} runId={run.runId} draft={draft} onDraft={onDraft} />;
  return <PlainApproval id={id} live={live} ifGone={<UnsentComments draft={draft} onDraft={onDraft} />} />;
}

function LoadedReview(props: ReviewProps): VNode {
  return <Loaded live={useModule(() => import("./review/review.tsx"))}>{({ Review }) => <Review {...props} />}</Loaded>;
}

function UnsentComments({ draft, onDraft }: Pick<ReviewProps, "draft" | "onDraft">): VNode | null {
  const note = noteOf(draft);
  return note === "" ? null : (
    <div class="card stack">
      <p class="notice warn">These comments may not have been sent. Copy any that you still need.</p>
      <pre>{note}</pre>
      <div class="row end">
        <button onClick={() => onDraft()}>Discard</button>
      </div>
    </div>
  );
}
