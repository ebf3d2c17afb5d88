/** Measures Python, with any test runner. `scripts/record-lines.py` says how. */
import { delimiter, join } from "node:path";
import { scratchOf } from "../../../../shared/agents/programs/worktree-folder.ts";
import { isWithin } from "../../../../shared/core/paths.ts";
import { readScript, shellScript } from "../../../../shared/core/scripts.ts";
import { type Events, partsFromEvents } from "./events.ts";
import { type FileLines, linesOfParts } from "./line-states.ts";
import { type Recorder, type Recording, inLanguage, writeFile } from "./recording.ts";

const PATH_FILE = "zz-cotal-lines.pth";

type PythonSettings = {
  readonly checkout: string;
  readonly watched: readonly string[];
  readonly changedLines: Readonly<Record<string, readonly number[]>>;
};

export async function recordPython(recording: Recording): Promise<Recorder | undefined> {
  const { checkout, folder, environment, changedLines } = recording;
  const watched = inLanguage("python", recording.watched);
  if (watched.length === 0) return undefined;
  const changed = inLanguage("python", changedLines.keys());

  const settings: PythonSettings = {
    checkout: checkout.path,
    watched,
    changedLines: Object.fromEntries(changed.map((path) => [path, changedLines.get(path) ?? []])),
  };
  const modules = join(folder, "python");
  const recorder = join(modules, "sitecustomize.py");
  await writeFile(recording, recorder, readScript("coding/manager/evidence/lines/scripts/record-lines.py"));
  const parts = readScript("coding/manager/evidence/lines/scripts/python-parts.py");
  await writeFile(recording, join(folder, "python-parts.py"), parts);
  await writeFile(recording, join(folder, "python.json"), JSON.stringify(settings));
  await writePathFile(recording, startLine(recorder));
  return {
    language: "python",
    variables: { PYTHONPATH: [environment["PYTHONPATH"], modules].filter(Boolean).join(delimiter) },
    collect: (events) => collect(events, changed),
    stop: () => writePathFile(recording, ""),
  };
}

/** At each start, Python runs the lines of a .pth file that begin with `import`. A crash may leave this line behind. */
function startLine(recorder: string): string {
  const path = `os.fsdecode(bytes.fromhex("${Buffer.from(recorder).toString("hex")}"))`;
  const run = 'exec(compile(pathlib.Path(f).read_bytes(), f, "exec"), {"__name__": "cotal_lines", "__file__": f})';
  return `import os, pathlib; f = ${path}; os.path.exists(f) and ${run}`;
}

/** A test command often replaces `PYTHONPATH`, so the worktree's own virtual environment loads the recorder too. */
async function writePathFile({ git, checkout }: Recording, input: string): Promise<void> {
  const environment = checkout.variables?.["VIRTUAL_ENV"];
  if (environment === undefined) return;
  if (!isWithin(checkout.path, environment) && !isWithin(scratchOf(checkout.path), environment)) return;
  const script = shellScript("coding/manager/evidence/lines/scripts/add-path-file.sh", environment, PATH_FILE);
  await git.program(checkout.path, script, { input });
}

function collect(events: Events, changed: readonly string[]): Map<string, FileLines> {
  const measured = changed.filter((path) => events.watched.has(path));
  return new Map(measured.map((path) => [path, linesOfParts(partsFromEvents(events, path, "python").values())]));
}
