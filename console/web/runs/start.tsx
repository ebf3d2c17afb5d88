/** The forms that start a run: of a project's workflow, of a pasted program, or like an earlier run. */
import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { type Failure, type Result, call } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import { Choices, Loaded, Problem } from "../ui/elements.tsx";
import { capitalise } from "../ui/format.ts";
import { DialogButton, Field, type Values } from "../ui/forms.tsx";
import { INPUT_FORMATS, type InputFormat, formatInput, parseInput } from "./input.ts";
import { useStartOnce } from "./start-once.ts";

const EXAMPLE = 'const answer = await checkpoint("ship", "Ship it?");\ncotal.output(answer.value);\n';
const PREVIEW_CHARACTERS = 200;

export function StartRun(): VNode {
  const startOnce = useStartOnce("new");
  const start = async (values: Values): Promise<void> => {
    if (values("format") === undefined) throw new Error("the form is still loading");
    const file = values("workflow");
    // The file is read again, because it may have been edited while the form was open.
    const program =
      file === undefined
        ? { source: values("source") ?? "", name: values("name") }
        : await call("workflowSource", { file });
    const input = inputOf(values, program.source);
    await startOnce((key) => call("startRun", { ...program, input, budget: values("budget"), key }));
  };
  return (
    <DialogButton title="Start run" confirm="Start" tone="primary" onSubmit={start}>
      <StartFields />
    </DialogButton>
  );
}

export function RunAgain({ runId, program }: { runId: string; program: Result<"program"> }): VNode {
  const source = program.files.map((each) => each.source).join("\n");
  const startOnce = useStartOnce(`again ${runId}`);
  const start = (values: Values): Promise<void> =>
    startOnce((key) => call("runAgain", { runId, input: inputOf(values, source), key }));
  return (
    <DialogButton title="Run again" confirm="Start" onSubmit={start}>
      <p class="muted">
        A new run starts from the beginning, with the program that this run stored
        {program.budget && " and the same budget"}. To use a file that you have edited since, choose Start run in the
        list.
      </p>
      <InputFields source={source} initial={program.input} />
    </DialogButton>
  );
}

const inputOf = (values: Values, source: string): unknown =>
  parseInput(values("input") ?? "", values("format") as InputFormat, source);

function StartFields(): VNode {
  const workflows = useQuery("workflows", {}, []);
  const [chosen, choose] = useState<string>();
  const [pasted, setPasted] = useState(EXAMPLE);
  const [source, setSource] = useState("");
  if (workflows.data === undefined && workflows.error === undefined)
    return <Loaded live={workflows}>{() => null}</Loaded>;
  const files = workflows.data?.files ?? [];
  const file = chosen ?? files[0]?.file ?? "";
  return (
    <>
      <Problem
        error={workflows.error && { message: `cannot list the project's workflows: ${workflows.error.message}` }}
      />
      {files.length > 0 && (
        <Field label="Workflow" hint={workflows.data?.isCut ? "the project has more than are listed" : undefined}>
          <select name="workflow" value={file} onChange={(event) => choose(event.currentTarget.value)}>
            {files.map((each) => (
              <option key={each.file}>{each.file}</option>
            ))}
            <option value="">Paste a program…</option>
          </select>
        </Field>
      )}
      {file === "" ? (
        <ProgramFields source={pasted} onChange={setPasted} />
      ) : (
        <ChosenFile file={file} summary={files.find((each) => each.file === file)?.summary} onRead={setSource} />
      )}
      <InputFields source={file === "" ? pasted : source} />
      <Field label="Budget" hint="optional; the run asks before it uses more">
        <input name="budget" placeholder="5usd, 2M tokens, 30m" />
      </Field>
    </>
  );
}

type ChosenProps = { file: string; summary: string | undefined; onRead: (source: string) => void };

function ChosenFile({ file, summary, onRead }: ChosenProps): VNode {
  const { data, error } = useQuery("workflowSource", { file }, []);
  useLayoutEffect(() => onRead(data?.source ?? ""), [data]);
  return (
    <>
      {summary && <p class="muted">{summary}</p>}
      <Problem error={error} />
    </>
  );
}

function ProgramFields({ source, onChange }: { source: string; onChange: (source: string) => void }): VNode {
  const [name, setName] = useState("");
  const read = async (file: File | undefined): Promise<void> => {
    if (file === undefined) return;
    setName(file.name);
    onChange(await file.text());
  };
  return (
    <>
      <div class="pair">
        <Field label="Name" hint="optional">
          <input name="name" value={name} onInput={(event) => setName(event.currentTarget.value)} />
        </Field>
        <Field label="File" hint="without imports">
          <input
            type="file"
            accept=".js,.mjs,.ts,.mts"
            onChange={(event) => void read(event.currentTarget.files?.[0])}
          />
        </Field>
      </div>
      <Field label="Program">
        <textarea
          name="source"
          class="mono"
          rows={7}
          required
          spellcheck={false}
          value={source}
          onInput={(event) => onChange(event.currentTarget.value)}
        />
      </Field>
    </>
  );
}

function InputFields({ source, initial }: { source: string; initial?: unknown }): VNode {
  const [{ text, format }, set] = useState(() => formatInput(initial));
  return (
    <>
      <input type="hidden" name="format" value={format} />
      <Field label="Input" hint="optional; plain text or JSON">
        <textarea
          name="input"
          rows={3}
          value={text}
          onInput={(event) => set({ format, text: event.currentTarget.value })}
        />
      </Field>
      <div class="row">
        <small>Read as</small>
        <Choices
          label="Read the input as"
          options={INPUT_FORMATS}
          value={format}
          onChange={(value) => set({ text, format: value as InputFormat })}
        />
      </div>
      <small class="preview">{preview(text, format, source)}</small>
    </>
  );
}

function preview(text: string, format: InputFormat, source: string): VNode | string {
  try {
    const json = JSON.stringify(parseInput(text, format, source) ?? null);
    const shown = keepStart(json, PREVIEW_CHARACTERS, "…");
    return <span class="mono">cotal.input = {shown}</span>;
  } catch (thrown) {
    return capitalise((thrown as Failure).message);
  }
}
