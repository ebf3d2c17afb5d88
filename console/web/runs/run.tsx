/** One run: its state, open checkpoints, timeline, source and output. */
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { budgetWarnings, describeSpent } from "../../../shared/workflows/contract/budget-text.ts";
import type { Approval } from "../../../shared/sdk/index.ts";
import type { Run } from "../../../shared/workflows/client/index.ts";
import { ApprovalCard, runOf } from "../approvals/approvals.tsx";
import { type Me, call } from "../data/api.ts";
import { useAction, useLive } from "../data/live.ts";
import { pathOf, useParam } from "../data/router.ts";
import { Badge, Choices, Empty, Facts, Header, Json, Loaded, Problem, Search, useNow } from "../ui/elements.tsx";
import { clock, duration, money, shortId } from "../ui/format.ts";
import { DialogButton } from "../ui/forms.tsx";
import { Source, StepPanel } from "./step-panel.tsx";
import { useSteps } from "./steps.ts";
import { Timeline } from "./timeline.tsx";

const TABS = { "": "Timeline", data: "Input and output", source: "Source", log: "Log" };
const MAX_APPROVALS = 3;

export function RunView({ runId, me, approvals }: { runId: string; me: Me; approvals: Approval[] }): VNode {
  const load = async (previous?: Run): Promise<Run> => {
    const run = previous && (await call("run", { runId }));
    // Fetch the program only on the first load, or if a migration has replaced it.
    return run && run.programHash === previous?.programHash
      ? { ...run, program: previous.program }
      : call("run", { runId, program: true });
  };
  const live = useLive(runId, load, [`run:${runId}`]);
  const open = approvals.filter((item) => runOf(item)?.runId === runId).slice(0, MAX_APPROVALS);
  return (
    <Loaded live={live} needs="run">
      {(run) => (
        <>
          <Summary run={run} me={me} />
          <div class="page">
            <Problem error={run.error} />
            {open.map((item) => (
              <ApprovalCard key={item.id} item={item} />
            ))}
            <Tabs key={run.programHash} run={run} />
          </div>
        </>
      )}
    </Loaded>
  );
}

function Summary({ run, me }: { run: Run; me: Me }): VNode {
  const { runId, state, createdAt, endedAt, forkedFrom, cancelledBy } = run;
  const action = useAction();
  const now = useNow();
  const facts = {
    Started: `${clock(createdAt)} by ${run.schedule ?? shortId(run.startedBy, me)}`,
    Duration: duration((endedAt ?? now) - createdAt),
    Tokens: run.usage && (run.usage.tokens?.toLocaleString() ?? "unknown"),
    Cost: run.usage && money(run.usage.cost),
    Budget:
      run.budget && [`${run.budget.limits.map(describeSpent).join(", ")}.`, ...budgetWarnings(run.budget)].join(" "),
    ID: runId,
    "Forked from": forkedFrom && (
      <a href={`${pathOf("runs", forkedFrom.run)}?step=${encodeURIComponent(forkedFrom.step)}`}>{forkedFrom.run}</a>
    ),
    "Cancelled by": cancelledBy && shortId(cancelledBy, me),
  };
  return (
    <>
      <Header title={run.name} detail={<Badge state={state} />}>
        {state === "paused" && (
          <button class="primary" onClick={() => action.run(() => call("resumeRun", { runId }))}>
            Resume
          </button>
        )}
        {endedAt === undefined && (
          <DialogButton
            title="Cancel run"
            confirm="Cancel the run"
            tone="danger"
            onSubmit={() => call("cancelRun", { runId })}
          >
            <p>This stops the run's steps and despawns its agents.</p>
          </DialogButton>
        )}
      </Header>
      <div class="summary stack">
        <Facts facts={facts} />
        <Problem error={action.error} />
      </div>
    </>
  );
}

function Tabs({ run }: { run: Run }): VNode {
  const [tab, setTab] = useParam("tab");
  const [search, setSearch] = useParam("q");
  const [key, select] = useParam("step");
  const steps = useSteps(run.runId);
  const rows = useMemo(
    () =>
      steps.data?.rows.filter((row) => `${row.key} ${row.state}`.toLowerCase().includes(search.toLowerCase())) ?? [],
    [steps.data, search],
  );
  const notable = run.state === "failed" ? "failed" : "pending";
  const selected = rows.find((row) => row.key === key) ?? rows.findLast(({ state }) => state === notable) ?? rows[0];
  const source = run.program?.source ?? "";
  return (
    <>
      <div class="row">
        <Choices label="View" options={TABS} value={tab} onChange={setTab} />
        <span class="grow" />
        {tab === "" && (
          <>
            <small>
              {rows.length.toLocaleString()} {rows.length === 1 ? "step" : "steps"}
            </small>
            <Search label="Filter by step or state" value={search} onChange={setSearch} />
          </>
        )}
      </div>
      {tab === "" && (
        <Loaded live={steps}>
          {() =>
            selected === undefined ? (
              <Empty icon="runs" title="No steps">
                {search ? "Clear the filter to see all steps." : "Steps appear as the program starts them."}
              </Empty>
            ) : (
              <div class="run">
                <Timeline run={run} rows={rows} selected={selected} onSelect={select} />
                <StepPanel runId={run.runId} row={selected} source={source} />
              </div>
            )
          }
        </Loaded>
      )}
      {tab === "data" && (
        <>
          <Json title="Input" value={run.program?.input ?? null} />
          {run.state === "completed" ? (
            <Json title="Output" value={run.output} />
          ) : (
            <p class="muted">Only a completed run has an output.</p>
          )}
        </>
      )}
      {tab === "source" && <Source text={source} line={run.error?.line ?? selected?.line} />}
      {tab === "log" &&
        (run.log.length > 0 ? (
          <pre>{run.log.map(({ at, text }) => `${clock(at)}  ${text}\n`)}</pre>
        ) : (
          <Empty icon="runs" title="The log is empty">
            Call <code>log(…)</code> in the program to write to it.
          </Empty>
        ))}
    </>
  );
}
