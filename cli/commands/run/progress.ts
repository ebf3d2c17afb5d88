/** Prints a run's steps and state, once or as they happen. */
import { pause } from "../../../shared/async/wait.ts";
import { readAllSteps } from "../../../shared/client/runs/runs.ts";
import type { Runs } from "../../../shared/client/runs/types.ts";
import type { Session } from "../../../shared/client/session/types.ts";
import { truncate } from "../../../shared/language/diagnostics.ts";
import { describeChange } from "../../../shared/protocol/api/change-summary.ts";
import { Change, ExecResult, LandResult } from "../../../shared/protocol/api/workspace-contract.ts";
import { isObject } from "../../../shared/protocol/base/json.ts";
import type { Run, RunStep, RunSummary } from "../../../shared/protocol/run/shapes.ts";
import { Exit } from "../../exit.ts";
import type { Item, Output } from "../../output/output.ts";
import { indented, oneLine } from "../../output/text.ts";
import { formatAge, isoTimestamp, withIsoTimestamps } from "../../output/time.ts";
import { heldAgentsPrinter, waitsForAgent } from "./held-agents.ts";

const DETAIL_WIDTH = 70;
const AGENT_POLL_MS = 2000;
const STYLES = { pending: "yellow", ok: "green", failed: "red", cancelled: "dim", refused: "red" } as const;

export const runItem = (run: RunSummary): Item => ({ kind: "run", ...withIsoTimestamps(run, "createdAt", "endedAt") });

export function stepItem({ kind, ...step }: RunStep): Item {
  return { kind: "step", type: kind, ...withIsoTimestamps(step, "startedAt", "endedAt", "deadline") };
}

export const formatDuration = (ms: number): string => (ms < 1000 ? `${Math.max(0, ms)}ms` : formatAge(ms));

/**
 * Returns a label such as `  lint: turn fix (2)`, for the second turn named `fix` in the branch `lint`. A step's key
 * ends with `/b:BRANCH` if it is in a branch, and then `/STEP#OCCURRENCE`, counted from 0.
 */
export function stepLabel({ key, depth, kind, name }: RunStep): string {
  const [, branch, occurrence = "0"] = /(?:\/b:([^/]*))?\/[^/]*#(\d+)$/.exec(key) ?? [];
  const words = [branch && `${branch}:`, kind, name, occurrence !== "0" && `(${Number(occurrence) + 1})`];
  return "  ".repeat(depth) + oneLine(words.filter(Boolean).join(" "));
}

export const stepState = (out: Output, { state }: RunStep): string => out.style(STYLES[state], state.padEnd(9));

export function stepDetail({ kind, result, error }: RunStep): string {
  const fields = isObject(result) ? result : {};
  const exec = ExecResult.safeParse(result).data;
  const change = Change.safeParse(result).data;
  const land = LandResult.safeParse(result).data;
  const summaries: Record<string, unknown> = {
    spawn: fields["agent"],
    turn: [fields["status"], fields["note"]].filter(Boolean).join(": "),
    checkpoint: fields["value"] ?? fields["status"],
    post: "",
    exec: exec && (exec.stopped === undefined ? `exit code ${exec.exitCode}` : `stopped: ${exec.stopped}`),
    diff: change && describeChange(change).split("\n")[0],
    land: land && (land.landed ? `landed ${land.commit}` : `not landed: ${land.detail}`),
  };
  const detail = error?.message ?? summaries[kind] ?? result ?? "";
  return oneLine(truncate(typeof detail === "string" ? detail : JSON.stringify(detail), DETAIL_WIDTH));
}

/** Says what a pending step waits for and, for a checkpoint, how to answer it. */
export function waitingLines(runId: string, step: RunStep): string[] {
  const { prompt, schema, ...input } = isObject(step.input) ? step.input : {};
  const until = step.deadline === undefined ? "" : `, until ${isoTimestamp(step.deadline)}`;
  if (step.kind !== "checkpoint") {
    const subject = input["agent"] ?? input["event"] ?? input["endpoint"] ?? input["persona"] ?? input["command"];
    return [
      `Waiting for ${stepLabel(step).trim()}${subject === undefined ? "" : ` ${oneLine(JSON.stringify(subject))}`}${until}.`,
    ];
  }
  const value = schema === undefined ? "" : ` --value JSON, with the fields ${oneLine(JSON.stringify(schema))}`;
  const change = Change.safeParse(input["change"]).data;
  return [
    `Waiting for a person${until}: ${indented(typeof prompt === "string" ? prompt : "", 4)}`,
    ...(change === undefined ? [] : [`    ${indented(describeChange(change), 4)}`]),
    `  next: cotal run answer ${runId} ${step.name ?? ""}${value}`,
  ];
}

export function printRun(out: Output, { log: _log, ...run }: Run, extra: object = {}): void {
  const { runId, state, error, output, cancelledBy } = run;
  const took = run.endedAt === undefined ? "" : ` after ${formatDuration(run.endedAt - run.createdAt)}`;
  const verb = {
    running: "is running",
    waiting: "is waiting",
    paused: "is paused",
    completed: "completed",
    failed: "failed",
    cancelled: `was cancelled by ${cancelledBy}`,
  };
  const lines = [
    `Run ${runId} ${verb[state]}${took}.`,
    ...(error === undefined ? [] : [`  ${error.code}: ${error.message}`]),
    ...(error?.frame?.split("\n") ?? []).map((line) => `  ${line}`),
    ...(error?.next === undefined ? [] : [`  next: ${error.next}`]),
    ...(state === "completed" ? [`Output: ${JSON.stringify(output)}`] : []),
  ];
  out.item({ ...runItem(run), ...extra }, ...lines.map(oneLine));
}

/** Prints progress until the run ends or pauses, and returns the command's exit code. */
export async function followRun(runs: Runs, runId: string, out: Output, session: Session | undefined): Promise<Exit> {
  const agentSteps = new Set<string>();
  const ended = new AbortController();
  const printHeld = heldAgentsPrinter(session, runId, out, ended.signal);
  const watchAgents = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      if (agentSteps.size > 0) await printHeld();
      await pause(AGENT_POLL_MS, ended.signal);
    }
  };
  void watchAgents();
  try {
    for await (const event of runs.follow(runId)) {
      if (event.kind === "log") out.item(event, `${"log".padEnd(9)}  ${indented(event.text, 11)}`);
      else if (event.kind === "step") {
        if (waitsForAgent(event.step)) agentSteps.add(event.step.key);
        else agentSteps.delete(event.step.key);
        await printProgress(runs, runId, event.step, out);
      } else {
        printRun(out, event.run);
        if (event.run.state === "completed") return Exit.Done;
      }
    }
    return Exit.Refused;
  } finally {
    ended.abort();
  }
}

async function printProgress(runs: Runs, runId: string, step: RunStep, out: Output): Promise<void> {
  out.item(stepItem(step), `${stepState(out, step)}  ${stepLabel(step)}  ${stepDetail(step)}`.trimEnd());
  if (step.kind !== "checkpoint" || step.state !== "pending" || out.json) return;
  // A progress event lacks the checkpoint's prompt, so read the full step. If that fails, print the hint without it.
  const pending = await readAllSteps(runs, runId, { state: "pending" }).catch(() => undefined);
  out.lines(...waitingLines(runId, pending?.steps.find(({ key }) => key === step.key) ?? step));
}
