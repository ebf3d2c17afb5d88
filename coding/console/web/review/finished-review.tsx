/** The result of a run of `cotal review`, with the findings on the lines of its diff. */
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { type Result, call } from "../../../../console/web/data/api.ts";
import { useLive } from "../../../../console/web/data/live.ts";
import { Loaded, Problem } from "../../../../console/web/ui/elements.tsx";
import { FileView } from "./diff.tsx";
import { firstLimits } from "./files.tsx";
import { FindingTile } from "./findings.tsx";
import { LineFinding, findingsByRow } from "./line-findings.tsx";
import { countLines, parseChange } from "./patch.ts";
import { Revealed } from "../../../../console/web/ui/revealed.tsx";

type Reviewed = NonNullable<Result<"finishedReview">>;

export function FinishedReview({ runId }: { runId: string }): VNode {
  const live = useLive(runId, () => call("finishedReview", { runId }), []);
  return <Loaded live={live}>{(reviewed) => (reviewed === null ? <></> : <Report {...reviewed} />)}</Loaded>;
}

function Report(reviewed: Reviewed): VNode {
  const { passed, summary, problems, tests, verdict, warnings } = reviewed;
  return (
    <div class="review stack">
      <p class={`notice ${passed ? "good" : "bad"}`}>
        <Revealed text={[summary, ...problems].join("\n")} />
      </p>
      <div class="verdicts">
        <FindingTile name="Tests" finding={tests} />
        <FindingTile name="Reviewer" finding={verdict} />
      </div>
      {warnings.length > 0 && (
        <p class="notice warn">
          <Revealed text={warnings.map(({ text }) => text).join("\n")} />
        </p>
      )}
      <Diff {...reviewed} />
    </div>
  );
}

function Diff({ change, owner, findings, notRun }: Reviewed): VNode {
  const patch = useLive(
    change.commit,
    async (previous?: Result<"patch">) => previous ?? call("patch", { change, owner }),
    [],
  );
  const parsed = useMemo(() => patch.data && parseChange(patch.data, change.files), [patch.data]);
  if (parsed === undefined)
    return <Problem error={patch.error && { message: `cannot show the diff: ${patch.error.message}` }} />;
  const limits = firstLimits(parsed.files, [], findings);
  return (
    <>
      {!parsed.isComplete && <p class="notice warn">This is only a part of the diff.</p>}
      {parsed.files.map((file, index) => {
        const [found, limit] = [findingsByRow(file, findings), limits[index] ?? 0];
        const below = (row: number): VNode[] =>
          (found.get(row) ?? []).map((finding) => <LineFinding finding={finding} />);
        return (
          <FileView key={file.path} file={file} limit={limit} below={below} notRun={notRun}>
            {countLines(file) > limit && (
              <p class="file-note notice warn">Lines not shown: {(countLines(file) - limit).toLocaleString()}</p>
            )}
          </FileView>
        );
      })}
    </>
  );
}
