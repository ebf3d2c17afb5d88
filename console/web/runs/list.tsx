/** The filtered list of runs, and the form that starts one. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { RunState, RunSummary } from "../../../shared/workflows/client/index.ts";
import { type Me, call } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import { navigate, pathOf, useParam } from "../data/router.ts";
import { Badge, Choices, Empty, Header, Loaded, Search, Table, useNow } from "../ui/elements.tsx";
import { clock, duration, shortId } from "../ui/format.ts";
import { DialogButton, Field, type Values, parseJsonField } from "../ui/forms.tsx";

const FILTERS = {
  "": "All",
  "running,waiting": "Active",
  paused: "Paused",
  completed: "Completed",
  failed: "Failed",
  cancelled: "Cancelled",
};
const EXAMPLE = 'const answer = await checkpoint("ship", "Ship it?");\ncotal.output(answer.value);\n';

export function RunList({ me }: { me: Me }): VNode {
  const [name, setName] = useParam("q");
  const [state, setState] = useParam("state");
  const [cursor, setCursor] = useParam("cursor");
  const live = useQuery(
    "runs",
    {
      name: name || undefined,
      states: state ? (state.split(",") as RunState[]) : undefined,
      cursor: cursor || undefined,
    },
    ["runs"],
  );
  const older = live.data?.cursor;
  const fromFirstPage = (set: typeof setName) => (value: string) => {
    setCursor("");
    set(value);
  };
  return (
    <>
      <Header title="Runs" detail={live.data && `${live.data.total} found`}>
        <DialogButton title="Start run" confirm="Start" tone="primary" onSubmit={start}>
          <StartFields />
        </DialogButton>
      </Header>
      <div class="page">
        <div class="row">
          <Search label="Filter by name" value={name} onChange={fromFirstPage(setName)} />
          <Choices label="State" options={FILTERS} value={state} onChange={fromFirstPage(setState)} />
        </div>
        <Loaded live={live} needs="run">
          {({ runs }) =>
            runs.length > 0 ? (
              <RunTable runs={runs} me={me} />
            ) : (
              <Empty icon="runs" title={name || state ? "No runs match" : "No runs yet"}>
                Choose Start run, or use <code>cotal run start review.js</code>.
              </Empty>
            )
          }
        </Loaded>
        <div class="row end">
          {cursor && <button onClick={() => setCursor("")}>Newest</button>}
          {older && <button onClick={() => setCursor(older)}>Older</button>}
        </div>
      </div>
    </>
  );
}

function RunTable({ runs, me }: { runs: RunSummary[]; me: Me }): VNode {
  const now = useNow();
  return (
    <Table label="Runs" columns={["Workflow", "State", "Detail", "Started", "Duration", "By", "ID"]}>
      {runs.map((run) => (
        <tr key={run.runId}>
          <td>
            <a href={pathOf("runs", run.runId)}>{run.name}</a>
          </td>
          <td>
            <Badge state={run.state} />
          </td>
          <td class="wide">{run.error?.message ?? (run.forkedFrom ? `Fork of ${run.forkedFrom.run}` : "–")}</td>
          <td>{clock(run.createdAt)}</td>
          <td>{duration((run.endedAt ?? now) - run.createdAt)}</td>
          <td>{run.schedule ?? shortId(run.startedBy, me)}</td>
          <td class="mono muted">{run.runId}</td>
        </tr>
      ))}
    </Table>
  );
}

async function start(values: Values): Promise<void> {
  const input = parseJsonField("the input", values("input"));
  const { runId } = await call("startRun", {
    source: values("source") ?? "",
    name: values("name"),
    key: values("key"),
    input,
  });
  navigate(pathOf("runs", runId));
}

function StartFields(): VNode {
  const [name, setName] = useState("");
  const [source, setSource] = useState(EXAMPLE);
  // An idempotency key, so that submitting again after a lost reply finds the same run.
  const [key] = useState(() => crypto.randomUUID());
  const read = async (file: File | undefined): Promise<void> => {
    if (file === undefined) return;
    setName(file.name);
    setSource(await file.text());
  };
  return (
    <>
      <input type="hidden" name="key" value={key} />
      <Field label="File" hint="or type below">
        <input type="file" accept=".js" onChange={(event) => void read(event.currentTarget.files?.[0])} />
      </Field>
      <Field label="Name" hint="optional">
        <input name="name" value={name} onInput={(event) => setName(event.currentTarget.value)} />
      </Field>
      <Field label="Program">
        <textarea
          name="source"
          class="mono"
          rows={9}
          required
          spellcheck={false}
          value={source}
          onInput={(event) => setSource(event.currentTarget.value)}
        />
      </Field>
      <Field label="Input" hint="optional JSON">
        <textarea name="input" class="mono" />
      </Field>
    </>
  );
}
