/**
 * Reviews a change that waits for approval.
 *
 * Invariants
 * 1. The diff is that of the two commits that the approval names, so later work in the worktree cannot alter it.
 * 2. If any part of the change has not been shown, its tests or review went badly, or it has warnings, approving says so and needs a
 *    second click.
 */
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Change } from "../../../contract/workspace.ts";
import type { Approval } from "../../../../shared/sdk/index.ts";
import { type Result, call } from "../../../../console/web/data/api.ts";
import { type Live, useLive, useQuery } from "../../../../console/web/data/live.ts";
import { navigate, pathOf } from "../../../../console/web/data/router.ts";
import { Header, Problem } from "../../../../console/web/ui/elements.tsx";
import { capitalise, expiry } from "../../../../console/web/ui/format.ts";
import type { Draft } from "./comments.ts";
import { Decision } from "./decision.tsx";
import { Counts } from "./diff.tsx";
import { Files, firstLimits } from "./files.tsx";
import { CostTile, FindingTile } from "./findings.tsx";
import { countLines, parseChange } from "./patch.ts";
import { Reports } from "./reports.tsx";
import { Revealed } from "../../../../console/web/ui/revealed.tsx";

export type ReviewProps = { item: Approval; runId: string; draft: Draft; onDraft: (draft?: Draft) => void };
type Facts = NonNullable<Result<"review">>;

const plural = (count: number, noun: string): string => `${count.toLocaleString()} ${noun}${count === 1 ? "" : "s"}`;

function usePatch(change: Change | undefined, owner: string): Live<Result<"patch"> | null> {
  const load = async (previous?: Result<"patch"> | null): Promise<Result<"patch"> | null> =>
    previous ?? (change === undefined ? null : call("patch", { change, owner }));
  return useLive(`${change?.base} ${change?.commit}`, load, []);
}

export function Review({ item, runId, draft, onDraft }: ReviewProps): VNode {
  const review = useQuery("review", { id: item.id }, [`run:${runId}`]);
  const change = review.data?.change;
  const patch = usePatch(change, item.approval.owner);
  const parsed = useMemo(() => change && patch.data && parseChange(patch.data, change.files), [patch.data]);
  const files = parsed?.files ?? [];
  const findings = review.data?.findings ?? [];
  const [chosenLimits, setLimits] = useState<number[]>();
  const first = useMemo(() => firstLimits(files, draft.comments, findings), [parsed]);
  const limits = chosenLimits ?? first;
  const unshown = files.filter((file, index) => file.unshown !== undefined || (limits[index] ?? 0) < countLines(file));
  const gaps = [
    !parsed && "The diff has not been shown.",
    unshown.length > 0 && `Not completely shown: ${plural(unshown.length, "file")} of ${files.length}.`,
    parsed?.isComplete === false && `This is only a part of the diff. Read all of it with: cotal run diff ${runId}`,
  ].filter((gap) => typeof gap === "string");
  const error = review.data === undefined ? review.error : parsed ? undefined : patch.error;
  const onAnswered = (): void => {
    onDraft();
    navigate(pathOf("runs", runId), "replaceState");
  };
  return (
    <>
      <Header title="Review" detail={capitalise(expiry(item.deadline))}>
        <a href={pathOf("runs", runId)}>See the run</a>
      </Header>
      <div class="page review">
        {review.data ? (
          <Overview {...review.data} />
        ) : (
          <p class="card prompt">
            <Revealed text={item.approval.prompt} />
          </p>
        )}
        {error && <Problem error={{ message: `cannot show the change: ${error.message}`, next: error.next }} />}
        {review.data === null && <p class="notice warn">The run has no record of the change that this text names.</p>}
        {parsed ? (
          <>
            {gaps.length > 0 && <p class="notice warn">{gaps.join("\n")}</p>}
            <Files
              files={files}
              limits={limits}
              onLimits={setLimits}
              findings={findings}
              notRun={review.data?.notRun}
              comments={draft.comments}
              onComments={(comments) => onDraft({ ...draft, comments })}
            />
          </>
        ) : (
          error === undefined && review.data !== null && <p class="empty loading">Loading the diff…</p>
        )}
      </div>
      <Decision
        item={item}
        draft={draft}
        warnings={[...(review.data?.objections ?? []), ...gaps]}
        onNote={(note) => onDraft({ ...draft, note })}
        onAnswered={onAnswered}
      />
    </>
  );
}

function Overview(facts: Facts): VNode {
  const { question, change, target, usage, tests, verdict, warnings, message, reports, previousNote } = facts;
  const { base, commit, files, moreFiles, added, removed, behind, ignored = [] } = change;
  const [subject = change.branch, ...body] = message?.split("\n") ?? [];
  const texts = {
    "Commit message": body.length === 0 ? undefined : message,
    "Your comments on the previous round": previousNote,
  };
  return (
    <>
      <div>
        <h2>
          <Revealed text={subject} />
        </h2>
        <p class="muted">
          {target !== undefined && <Revealed text={`Target branch: ${target} · `} />}
          {plural(files.length + moreFiles, "file")} · <Counts added={added} removed={removed} /> ·{" "}
          <span class="mono">{`${base.slice(0, 8)}..${commit.slice(0, 8)}`}</span>
          {behind > 0 && ` · ${plural(behind, "commit")} behind the branch that it started from`}
        </p>
      </div>
      <div class="verdicts">
        <FindingTile name="Tests" finding={tests} />
        <FindingTile name="Reviewer" finding={verdict} />
        <CostTile usage={usage} />
      </div>
      {warnings.length > 0 && (
        <p class={`notice ${warnings.some(({ tone }) => tone === "bad") ? "bad" : "warn"}`}>
          <Revealed text={warnings.map(({ text }) => text).join("\n")} />
        </p>
      )}
      {ignored.length > 0 && (
        <p class="notice warn">
          Left out because Git ignores them{change.evidence?.tests ? "" : ", although the tests can use them"}:{" "}
          <Revealed text={ignored.join(", ")} />
        </p>
      )}
      <Reports reports={reports} />
      <div class="card texts">
        <p class="prompt asked">
          <Revealed text={question} />
        </p>
        {Object.entries(texts).map(
          ([title, text]) =>
            text && (
              <details key={title}>
                <summary>{title}</summary>
                <p class="prompt">
                  <Revealed text={text} />
                </p>
              </details>
            ),
        )}
      </div>
      <small>Choose a line's number to comment on it.</small>
    </>
  );
}
