/** One run: its state, open checkpoints, timeline, source and output. */
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { budgetWarnings, describeSpent } from "../../../shared/workflows/contract/budget-text.ts";
import { LOG_LIMIT_NOTICE, mayLackLines } from "../../../shared/workflows/contract/log-limit.ts";
import type { Approval } from "../../../shared/sdk/index.ts";
import type { Run } from "../../../shared/workflows/client/index.ts";
import { ApprovalCard, runOf } from "../approvals/approvals.tsx";
import { type Me, type Result, call } from "../data/api.ts";
import { type Live, useAction, useLive, useQuery } from "../data/live.ts";
import { pathOf, useParam } from "../data/router.ts";
import {
  Badge,
  Choices,
  Empty,
  Facts,
  Header,
  Json,
  Loaded,
  type Parent,
  Problem,
  Search,
  useNow,
} from "../ui/elements.tsx";
import { capitalise, clock, duration, shortId } from "../ui/format.ts";
import { DialogButton } from "../ui/forms.tsx";
import { placeOf } from "./failure.ts";
import { agentPath, stepPath } from "./links.ts";
import { type Mark, Program } from "./source.tsx";
import { RunAgain } from "./start.tsx";
import { StepPanel, useStep } from "./step-panel.tsx";
import { type Row, type Steps, useSteps, withFailure } from "./steps.ts";
import { costText, stateText, waitText } from "./text.ts";
import { Timeline } from "./timeline.tsx";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";
import type { Outcome } from "../../server/extension.ts";
import { application } from "../extension.ts";

const TABS = { "": "Timeline", data: "Input and output", source: "Source", log: "Log" };
const MAX_APPROVALS = 3;
const MAX_ANSWERS = 3;
const MAX_WAITS = 3;
const MAX_AGENTS = 6;

type Props = { run: Run; steps: Live<Steps>; program: Live<Result<"program">> };

export function RunView({ runId, me, approvals }: { runId: string; me: Me; approvals: Approval[] }): VNode {
  const open = approvals.filter((item) => runOf(item)?.runId === runId);
  const live = useQuery("run", { runId }, [`run:${runId}`]);
  return (
    <Loaded live={live} needs="run">
      {(run) => <LoadedRun key={run.programHash} run={run} me={me} approvals={open} />}
    </Loaded>
  );
}

function LoadedRun({ run, me, approvals }: { run: Run; me: Me; approvals: Approval[] }): VNode {
  const { runId, state, error } = run;
  const steps = useSteps(runId);
  const program = useLive(runId, async (previous?: Result<"program">) => previous ?? call("program", { runId }), []);
  const isActive = state === "running" || state === "waiting";
  const outcome = useLive(`${runId} ${run.endedAt}`, () => call("runOutcome", { runId }), []);
  const { task = run.task, landing, isDeclined } = outcome.data ?? {};
  const hasStages = application?.hasStages(run) === true;
  // A run also waits while its agents work, but the badge of a task should say so only if the user is needed.
  const isWorking = hasStages && state === "waiting" && approvals.length === 0 && error === undefined;
  const tabs = <Tabs run={run} steps={steps} program={program} />;
  return (
    <>
      <Actions
        title={(hasStages && task) || run.name}
        run={{ ...run, state: isWorking ? "running" : state, landing, isDeclined }}
        program={program.data}
      />
      <div class="page">
        {task !== undefined && !hasStages && <h2>{task}</h2>}
        <Summary run={run} me={me} rows={steps.data?.rows ?? []} />
        {isDeclined === true ? (
          <p class="notice neutral">{capitalise(error?.message ?? "")}</p>
        ) : (
          <Problem error={error && isActive ? { ...error, message: `Retried after: ${error.message}` } : error} />
        )}
        {landing?.hasFailed === false && <p class="notice good">{landing.text}</p>}
        {landing?.hasFailed === true && <Problem error={{ message: landing.text }} />}
        {outcome.error && <Problem error={{ message: `cannot read the run's outcome: ${outcome.error.message}` }} />}
        {approvals.slice(0, MAX_APPROVALS).map((item) => (
          <ApprovalCard key={item.id} item={item} />
        ))}
        {approvals.length > MAX_APPROVALS && <a href="/approvals">{approvals.length - MAX_APPROVALS} more to answer</a>}
        {application?.showsWaits(run) !== true && isActive && approvals.length === 0 && (
          <Waits runId={runId} onlyForUser={hasStages} />
        )}
        {application && <application.RunDetails run={run} />}
        {hasStages ? <Folded>{tabs}</Folded> : tabs}
      </div>
    </>
  );
}

/** It starts open if the address selects something in it. */
function Folded({ children }: Parent): VNode {
  const selections = [useParam("tab"), useParam("step"), useParam("q")];
  const [isOpen, setOpen] = useState(selections.some(([value]) => value !== ""));
  return (
    <>
      <button class="quiet fold" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {isOpen ? "Hide" : "Show"} the workflow's timeline
      </button>
      {isOpen && children}
    </>
  );
}

type ActionsProps = { title: string; run: Run & Outcome; program: Result<"program"> | undefined };

function Actions({ title, run, program }: ActionsProps): VNode {
  const { runId, state, endedAt } = run;
  const action = useAction();
  const Again = application?.isOwnInput(program?.input) === true ? application.RunAgain : RunAgain;
  return (
    <>
      <Header title={title} detail={<Badge state={stateText(run)} />}>
        {state === "paused" && (
          <button class="primary" onClick={() => action.run(() => call("resumeRun", { runId }))}>
            Resume
          </button>
        )}
        {program && <Again runId={runId} program={program} />}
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
      {action.error && (
        <div class="summary">
          <Problem error={action.error} />
        </div>
      )}
    </>
  );
}

function Summary({ run, me, rows }: { run: Run; me: Me; rows: readonly Row[] }): VNode {
  const { runId, createdAt, endedAt, forkedFrom, parent, continuedFrom, continuedAs, cancelledBy, schedule } = run;
  const now = useNow();
  const agents = [...new Set(rows.flatMap(({ agent }) => agent ?? []))];
  const hasChildren = rows.some(({ child }) => child !== undefined);
  const params = { owner: run.startedBy.split(".")[0], run: runId };
  const answers = rows.flatMap(({ name, answer }) =>
    answer ? `${name} ${answer.verdict} by ${shortId(answer.by, me)}` : [],
  );
  const facts = {
    Started: `${clock(createdAt)} by ${schedule === undefined ? shortId(run.startedBy, me) : `the schedule ${schedule}`}`,
    Duration: duration((endedAt ?? now) - createdAt),
    Tokens: run.usage && (run.usage.tokens?.toLocaleString() ?? "unknown"),
    Cost: run.usage && `${costText(run.usage)}${hasChildren ? ", without child runs" : ""}`,
    Budget:
      run.budget && [`${run.budget.limits.map(describeSpent).join(", ")}.`, ...budgetWarnings(run.budget)].join(" "),
    Answers:
      [answers.length > MAX_ANSWERS && "…", ...answers.slice(-MAX_ANSWERS)].filter(Boolean).join(", ") || undefined,
    ID: runId,
    Agents:
      agents.length === 0 ? undefined : (
        <>
          {agents
            .slice(0, MAX_AGENTS)
            .map((name, index) => [
              index > 0 && ", ",
              <a href={agentPath(name, params)}>{agentLabel(name, agents)}</a>,
            ])}
          {agents.length > MAX_AGENTS && ` and ${agents.length - MAX_AGENTS} more`}
        </>
      ),
    "Forked from": forkedFrom && <a href={stepPath(forkedFrom.run, forkedFrom.step)}>{forkedFrom.run}</a>,
    "Child of": parent && <a href={stepPath(parent.run, parent.step)}>{parent.run}</a>,
    Continues: continuedFrom && <a href={pathOf("runs", continuedFrom)}>{continuedFrom}</a>,
    "Continued as": continuedAs && <a href={pathOf("runs", continuedAs)}>{continuedAs}</a>,
    "Cancelled by": cancelledBy && shortId(cancelledBy, me),
  };
  return <Facts facts={facts} />;
}

function Waits({ runId, onlyForUser }: { runId: string; onlyForUser: boolean }): VNode | null {
  const { data, error } = useQuery("runWaits", { runId }, [`run:${runId}`, "approvals", "agents"]);
  const unread = error?.message ?? data?.unread;
  if (unread !== undefined)
    return <Problem error={{ message: `cannot read what the run is waiting for: ${unread}` }} />;
  const waits = (data?.waits ?? []).filter(({ on }) => on === "you" || !onlyForUser);
  return waits.length === 0 ? null : (
    <div class={`notice waits ${waits[0]?.on === "you" ? "warn" : "neutral"}`}>
      {waits.slice(0, MAX_WAITS).map((wait) => (
        <div>
          {waitText(wait)} {wait.on === "you" && <a href="/approvals">See approvals</a>}
        </div>
      ))}
      {waits.length > MAX_WAITS && <div>and {waits.length - MAX_WAITS} more</div>}
    </div>
  );
}

function Tabs({ run, steps, program }: Props): VNode {
  const [tab, setTab] = useParam("tab");
  const [search, setSearch] = useParam("q");
  const [key, select] = useParam("step");
  const all = useMemo(() => withFailure(run, steps.data?.rows ?? []), [steps.data, run]);
  const rows = useMemo(
    () => all.rows.filter((row) => `${row.key} ${row.state}`.toLowerCase().includes(search.toLowerCase())),
    [all, search],
  );
  const selected =
    rows.find((row) => row.key === key) ??
    rows.find((row) => row === all.failing) ??
    rows.findLast(({ state, kind }) => state === "pending" && kind !== "defer") ??
    rows.findLast(({ kind }) => kind === "land") ??
    rows[0];
  const step = useStep(run.runId, selected);
  const files = program.data?.files ?? [];
  const failure = all.failing && run.error && placeOf(run.error);
  const { line, file = "" } = step.data ?? {};
  const mark: Mark | undefined =
    failure && (selected === all.failing || tab === "source")
      ? { ...failure, isFailure: true }
      : line === undefined
        ? undefined
        : { file, line, isFailure: selected?.state === "failed" };
  const count = rows.filter(({ index }) => index >= 0).length;
  return (
    <>
      <div class="row">
        <Choices label="View" options={TABS} value={tab} onChange={setTab} />
        <span class="grow" />
        {tab === "" && (
          <>
            <small>
              {count.toLocaleString()} {count === 1 ? "step" : "steps"}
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
                <StepPanel run={run} rows={all.rows} row={selected} live={step} files={files} mark={mark} />
              </div>
            )
          }
        </Loaded>
      )}
      {tab === "data" && (
        <>
          <Loaded live={program}>{({ input }) => <Json title="Input" value={input ?? null} />}</Loaded>
          {run.state === "completed" ? (
            <Json title="Output" value={run.output} />
          ) : (
            <p class="muted">Only a completed run has an output.</p>
          )}
        </>
      )}
      {tab === "source" && (
        <Loaded live={program}>{() => <Program name={run.name} files={files} mark={mark} />}</Loaded>
      )}
      {tab === "log" &&
        (run.log.length > 0 ? (
          <>
            {mayLackLines(run.log) && <p class="notice neutral">{LOG_LIMIT_NOTICE}</p>}
            <pre>{run.log.map(({ at, text }) => `${clock(at)}  ${text}\n`)}</pre>
          </>
        ) : (
          <Empty icon="runs" title="The log is empty">
            Call <code>log(…)</code> in the program to write to it.
          </Empty>
        ))}
    </>
  );
}
