/**
 * Follows docs/start/tutorial.md or docs/coding/tutorial.md as a reader would, on a terminal.
 *
 * - An `sh` block starts in the directory where the previous one ended. It must succeed, unless it ends in `# fails`.
 * - The `text` blocks after it list whole lines that the terminal must show, in that order. `…` matches anything, and
 *   ids and durations may differ.
 * - Those lines also give the answers: the key after `[l] later: `, and the note after the question for one.
 * - A `js` block is saved under the name in its first line.
 * - A `yaml` block is one agent of `cotal.yaml`, and replaces the agent of that name.
 * - `ID` in a command is the first request id that the previous step showed, and `APPROVAL` the first approval's id.
 * - A reader repeats `cotal approvals` until it lists something, so that step first waits for an approval.
 */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { writeSavedSettings } from "../../shared/local/state-folder.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { type Terminal, startTerminal } from "../support/programs/terminal.ts";
import { blocksOf, programNameOf, readPage } from "./pages.ts";
import { DATA_FORMAT } from "../../shared/daemon/migrations/versions.ts";

/** A step with a `teamEntry` edits the team file, and has no script. */
export type Step = { readonly script: string; readonly lines: readonly string[]; readonly teamEntry?: string };
export type Reader = { readonly home: string; readonly env: Readonly<Record<string, string | undefined>> };

/** The heading after the first task of the coding tutorial. */
export const FIRST_TASK_END = "Send a change back";

const KEY_PROMPT = "[l] later: ";
const NOTE_PROMPT = "What should change? (Enter for no note): ";
const STEP_TIMEOUT_MS = 300_000;
/** Wide enough that no line wraps, except the JSON that curl prints. */
const COLUMNS = 200;
const JSON_COLUMNS = 4000;
const REQUEST_ID = /req_[\da-f]+/;
const APPROVAL_ID = /^[\da-f]{12}(?= +from )/m;
const WAIT_FOR_APPROVAL = `until cotal approvals --json | grep '"approval"' > /dev/null; do sleep 1; done`;
/** Matches a commit such as `5f0c9a7`, or the id of a request or a run. */
const ID = /\b(?:(?:req_)?[\da-f]{7,40}|[a-z2-7]{16})\b/g;
/** Matches ` 3 s` or ` 1 min 12 s` after a stage. */
const DURATION = / +(?:\d+ min )?\d+ s\b/g;

type StepOptions = {
  /** Leaves out the steps from this heading on. */
  readonly endHeading?: string;
  /** Maps each default port that the page names to the one in use. */
  readonly ports?: Readonly<Record<string, number>>;
};

export function tutorialSteps(file: string, { endHeading, ports = {} }: StepOptions = {}): Step[] {
  const page = readPage(file).replaceAll(/(?<=127\.0\.0\.1:)\d+/g, (port) => String(ports[port] ?? port));
  const end = endHeading === undefined ? page.length : page.indexOf(`\n## ${endHeading}\n`);
  assert(end > 0, `${file} has no heading ${endHeading}`);
  const steps: (Step & { lines: string[] })[] = [];
  for (const { language, text, mark } of blocksOf(page.slice(0, end))) {
    if (mark !== undefined) continue;
    if (text === "cotal approvals") steps.push({ script: `${WAIT_FOR_APPROVAL}\n${text}`, lines: [] });
    else if (language === "sh") steps.push({ script: text, lines: [] });
    else if (language === "yaml") steps.push({ script: "", lines: [], teamEntry: text });
    else if (language === "js") steps.push({ script: `cat > ${programNameOf(text)} <<'END'\n${text}\nEND`, lines: [] });
    else steps.at(-1)?.lines.push(...text.split("\n").filter((line) => !["", "…"].includes(line.trim())));
  }
  return steps;
}

/** Gives an empty home directory a Git identity, and a free port in place of the default one, which may be in use. Returns that port. */
export async function prepareHome(home: string): Promise<number> {
  writeFileSync(join(home, ".gitconfig"), "[user]\nname = Ada\nemail = ada@example.com\n[core]\npager = cat\n");
  // The tests' output would end with an advertisement for a newer npm.
  writeFileSync(join(home, ".npmrc"), "update-notifier=false\n");
  const state = join(home, ".local", "state", "cotal");
  mkdirSync(state, { recursive: true, mode: 0o700 });
  const port = await freePort();
  writeSavedSettings(state, { v: 1, port, auth: "user", format: DATA_FORMAT });
  return port;
}

/** Returns what the terminal showed. */
export async function followSteps({ home, env }: Reader, steps: readonly Step[]): Promise<string> {
  const directoryFile = join(home, "directory");
  let cwd = home;
  let shown = "";
  let requestId = "ID";
  let approvalId = "APPROVAL";
  for (const step of steps) {
    if (step.teamEntry !== undefined) {
      replaceAgent(join(cwd, "cotal.yaml"), step.teamEntry);
      continue;
    }
    const script = step.script.replaceAll(/\bID\b/g, requestId).replaceAll(/\bAPPROVAL\b/g, approvalId);
    const command = ["bash", "-ec", `trap 'pwd > "$0"' EXIT\n${script}`, directoryFile];
    const cols = script.includes("curl ") ? JSON_COLUMNS : COLUMNS;
    const terminal = startTerminal(command, { cwd, env, cols }, STEP_TIMEOUT_MS);
    try {
      await answerQuestions(terminal, step);
      const hasFailed = (await terminal.exitCode()) !== 0;
      const rows = await terminal.rows();
      assert.equal(hasFailed, step.script.endsWith("# fails"), `${step.script}\n${rows.join("\n")}`);
      assertShows(rows, step.lines);
      requestId = REQUEST_ID.exec(rows.join("\n"))?.[0] ?? "ID";
      approvalId = APPROVAL_ID.exec(rows.join("\n"))?.[0] ?? "APPROVAL";
      shown += `${rows.join("\n")}\n`;
    } finally {
      terminal.kill();
    }
    cwd = readFileSync(directoryFile, "utf8").trimEnd();
  }
  return shown;
}

export function replaceAgent(file: string, entry: string): void {
  const [name = ""] = entry.split("\n");
  const earlierEntry = new RegExp(`^${RegExp.escape(name)}(?:\\n {4}.*)+`, "m");
  const text = readFileSync(file, "utf8");
  assert.match(text, earlierEntry);
  const edited = text.replace(earlierEntry, () => entry);
  writeFileSync(file, edited);
}

async function answerQuestions(terminal: Terminal, { lines }: Step): Promise<void> {
  for (const line of lines) {
    const [, key] = line.split(KEY_PROMPT);
    if (key !== undefined) await terminal.answer(key);
    if (!line.startsWith(NOTE_PROMPT)) continue;
    await terminal.next(NOTE_PROMPT);
    terminal.type(`${line.slice(NOTE_PROMPT.length)}\r`);
  }
}

const normalise = (line: string): string =>
  line.replaceAll(ID, "ID").replaceAll(DURATION, "").replaceAll(/ +/g, " ").trim();

function assertShows(rows: readonly string[], lines: readonly string[]): void {
  let remaining = rows.map(normalise);
  for (const line of lines) {
    const literals = normalise(line).split("…");
    const pattern = new RegExp(`^${literals.map((text) => RegExp.escape(text)).join(".*")}$`);
    const index = remaining.findIndex((row) => pattern.test(row));
    assert(index >= 0, `the tutorial shows this line:\n${line}\nbut the terminal showed:\n${rows.join("\n")}`);
    remaining = remaining.slice(index + 1);
  }
}
