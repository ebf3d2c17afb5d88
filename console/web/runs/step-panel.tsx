/** The selected step's agent, source line, input and result. */
import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import type { Run, RunStep } from "../../../shared/workflows/client/index.ts";
import { call } from "../data/api.ts";
import { type Live, useLive } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { Badge, Facts, Json, Loaded, Problem } from "../ui/elements.tsx";
import { money } from "../ui/format.ts";
import { DialogButton } from "../ui/forms.tsx";
import { agentPath, stepPath } from "./links.ts";
import { Excerpt, type Files, type Mark } from "./source.tsx";
import { useStartOnce } from "./start-once.ts";
import { PROGRAM_KEY, type Row, waitsFor } from "./steps.ts";

/** A step is loaded only once it has been selected this long, because the workflow host replays the run to do so. */
const DWELL_MS = 150;

/** Loads what the timeline leaves out: a step's file, input, result and deadline. */
export function useStep(runId: string, row: Row | undefined): Live<RunStep | null> {
  const selectedKey = useRef(row?.key);
  selectedKey.current = row?.key;
  const load = async (): Promise<RunStep | null> => {
    if (row === undefined || row.key === PROGRAM_KEY) return null;
    await new Promise((resolve) => setTimeout(resolve, DWELL_MS));
    if (selectedKey.current !== row.key) return null;
    const { steps } = await call("steps", { runId, cursor: row.index, limit: 1 });
    return steps.find(({ key }) => key === row.key) ?? null;
  };
  return useLive(`${row?.key} ${row?.state}`, load, []);
}

type Props = {
  run: Run;
  rows: readonly Row[];
  row: Row;
  live: Live<RunStep | null>;
  files: Files;
  mark: Mark | undefined;
};

export function StepPanel({ run, rows, row, live, files, mark }: Props): VNode {
  const step = live.data ?? row;
  const title = row.name ?? row.kind;
  const isProgram = row.key === PROGRAM_KEY;
  const setback = isProgram ? rows.findLast((each) => each.setback !== undefined) : undefined;
  const startOnce = useStartOnce(`fork ${run.runId} ${row.key}`);
  const fork = (): Promise<void> => startOnce((key) => call("forkRun", { runId: run.runId, step: row.key, key }));
  return (
    <section class="card stack panel" aria-label="Step details">
      <div class="row">
        <h2>{title}</h2>
        <span class="grow">
          {row.setback ? <span class="badge warn">{row.setback}</span> : <Badge state={step.state} />}
        </span>
        {!isProgram && (
          <DialogButton key={row.key} title="Fork from here" confirm="Fork" onSubmit={fork}>
            <p>A new run reuses the results before {title}, and performs that step and the later ones again.</p>
          </DialogButton>
        )}
      </div>
      {step.state === "pending" && live.data && <p class="notice warn">{waitsFor(step, true)}</p>}
      {isProgram ? <p class="muted">No step returned this error.</p> : <Problem error={step.error} />}
      {setback && (
        <a href={stepPath(run.runId, setback.key)}>
          See the last step that went wrong: {setback.name ?? setback.kind} ({setback.setback})
        </a>
      )}
      {mark && <Excerpt files={files} mark={mark} />}
      <StepFacts run={run} step={step} />
      <Loaded live={live}>
        {() => (
          <>
            <Json title="Input" value={step.input} />
            <Json title="Result" value={step.result} />
          </>
        )}
      </Loaded>
      {!isProgram && <small class="mono">{row.key}</small>}
    </section>
  );
}

function StepFacts({ run, step }: { run: Run; step: RunStep }): VNode | null {
  const { agent, child, usage, kind, key } = step;
  if (agent === undefined && child === undefined) return null;
  // A fork's earlier steps were performed by the run that it copied them from.
  const performedBy = run.forkedFrom !== undefined && step.startedAt < run.createdAt ? run.forkedFrom.run : run.runId;
  const params = { owner: run.startedBy.split(".")[0], run: performedBy };
  const facts = {
    Agent: agent && <a href={agentPath(agent, params)}>{agent}</a>,
    Transcript:
      agent && kind !== "spawn" ? <a href={agentPath(agent, { ...params, step: key })}>Show this turn</a> : undefined,
    "Child run": child && <a href={pathOf("runs", child)}>{child}</a>,
    Tokens: usage && (usage.tokens?.toLocaleString() ?? "unknown"),
    Cost: usage && money(usage.cost),
  };
  return <Facts facts={facts} />;
}
