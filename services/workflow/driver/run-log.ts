/** Keeps the latest lines that a program writes with `log`. They are not journaled, so a crash can lose a few. */
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { Host } from "../../../shared/workflows/language/index.ts";
import { LogRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import { MAX_LOG_LINES } from "../../../shared/workflows/contract/log-limit.ts";
import type { RunLogLine } from "../../../shared/workflows/contract/shapes.ts";
import type { HostContext } from "../context.ts";

const MAX_LINE_CHARACTERS = 500;
const FLUSH_MS = 100;

export function createRunLog({ store: { workflow }, telemetry }: HostContext, runId: string) {
  const key = workflowKey.log(runId);
  const unsaved: RunLogLine[] = [];
  // The last line's time, and how many lines before it had that same time.
  const previous = { at: 0, count: 0 };
  let timer: NodeJS.Timeout | undefined;
  let saving = Promise.resolve();

  const save = async (): Promise<void> => {
    if (unsaved.length === 0) return;
    const { value, revision } = (await workflow.read(key, LogRow)) ?? { value: { lines: [] }, revision: 0 };
    // Removes duplicates: a resumed run can log a line that is already stored.
    const lines = new Map([...value.lines, ...unsaved.splice(0)].map((line) => [`${line.id} ${line.text}`, line]));
    await workflow.put(key, { lines: [...lines.values()].slice(-MAX_LOG_LINES) }, { ifRevision: revision });
  };
  const flush = (): Promise<void> => {
    clearTimeout(timer);
    timer = undefined;
    saving = saving.then(save).catch((error: unknown) => telemetry.fault("store a run's log", error, runId));
    return saving;
  };
  const add: NonNullable<Host["log"]> = ({ text, line, at, replayed }) => {
    // The run's clock is the same in every replay, so a line that is logged again gets the same id.
    previous.count = previous.at === at ? previous.count + 1 : 0;
    previous.at = at;
    // A later step is already in the journal, so an earlier execution has logged this line.
    if (replayed) return;
    unsaved.push({
      id: `${at}.${line}.${previous.count}`,
      at,
      text: keepStart(text, MAX_LINE_CHARACTERS, `… [shortened from ${text.length} characters]`),
    });
    if (unsaved.length > MAX_LOG_LINES) unsaved.shift();
    timer ??= setTimeout(() => void flush(), FLUSH_MS);
  };
  return { add, flush };
}
