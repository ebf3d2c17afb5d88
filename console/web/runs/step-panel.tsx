/** The selected step's source line, input and result. */
import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { type Result, call } from "../data/api.ts";
import { useLive } from "../data/live.ts";
import { navigate, pathOf } from "../data/router.ts";
import { Badge, Json, Loaded, Problem } from "../ui/elements.tsx";
import { DialogButton } from "../ui/forms.tsx";
import { type Row, waitsFor } from "./steps.ts";

/** A step is loaded only once it has been selected this long, because the workflow host replays the run to do so. */
const DWELL_MS = 150;

export function StepPanel({ runId, row, source }: { runId: string; row: Row; source: string }): VNode {
  const selectedKey = useRef(row.key);
  selectedKey.current = row.key;
  const load = async (): Promise<Result<"steps">["steps"]> => {
    await new Promise((resolve) => setTimeout(resolve, DWELL_MS));
    return selectedKey.current === row.key ? (await call("steps", { runId, cursor: row.index, limit: 1 })).steps : [];
  };
  const live = useLive(`${row.key} ${row.state}`, load, []);
  const step = live.data?.find(({ key }) => key === row.key) ?? row;
  const title = row.name ?? row.kind;
  const fork = async (): Promise<void> =>
    navigate(pathOf("runs", (await call("forkRun", { runId, step: row.key })).runId));
  return (
    <section class="card stack panel" aria-label="Step details">
      <div class="row">
        <h2>{title}</h2>
        <span class="grow">
          <Badge state={step.state} />
        </span>
        <DialogButton key={row.key} title="Fork from here" confirm="Fork" onSubmit={fork}>
          <p>A new run reuses the results before {title}, and performs that step and the later ones again.</p>
        </DialogButton>
      </div>
      {step.state === "pending" && <p class="notice warn">{waitsFor(step)}</p>}
      <Problem error={step.error} />
      {step.line !== undefined && (
        <div>
          <h3>Line {step.line}</h3>
          <Source text={source} line={step.line} around={0} />
        </div>
      )}
      <Loaded live={live}>
        {() => (
          <>
            <Json title="Input" value={step.input} />
            <Json title="Result" value={step.result} />
          </>
        )}
      </Loaded>
      <small class="mono">{row.key}</small>
    </section>
  );
}

/** Shows a program with `line` highlighted. `around` is the number of lines to show before and after it. */
export function Source({
  text,
  line = 0,
  around = Infinity,
}: {
  text: string;
  line?: number | undefined;
  around?: number;
}): VNode {
  return (
    <pre class="source">
      {text
        .trimEnd()
        .split(/\r\n?|\n/)
        .map(
          (code, index) =>
            Math.abs(index + 1 - line) <= around && (
              <span key={index} data-line={index + 1} class={index + 1 === line ? "current" : undefined}>
                {code}
              </span>
            ),
        )}
    </pre>
  );
}
