/** The open turns and asks of workflows. A result is stored before it is returned, so a repeated request does not repeat the turn. */
import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { LRUCache } from "lru-cache";
import { upToEntries } from "../../../../shared/core/cache-limit.ts";
import { type Usage, totalUsage } from "../../../../shared/agents/contract/usage.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import { assertUsableJsonSchema } from "../../../../shared/requests/contract/answer-check.ts";
import type { AnswerForm } from "../../../../shared/requests/contract/answer-schema.ts";
import type { AttachedFile, TurnOutcome, TurnResult, WorkflowTurn } from "../control/protocol.ts";
import { AgentFile, readJson, replaceFile } from "../files.ts";
import { fitAnswer } from "../long-text.ts";
import { parseAnswer } from "../answers/answers.ts";
import type { Parents } from "../peers/parents.ts";
import { workflowHeading } from "../prompts/prompts.ts";
import type { InputQueue } from "../turns/queue.ts";
import { type Store, pushBounded } from "../store.ts";
import type { RunnerContext } from "../context.ts";
import { type TextAnswer, answerInText } from "../answers/text-answer.ts";
import { threadOf } from "../inbox/threads.ts";
import { attachFiles } from "../prompts/attached-files.ts";
import { tagOf } from "../erase/selection.ts";
import { makeFolderDurably } from "../../../../shared/core/durable-files.ts";

const MAX_STORED_RESULTS = 256;
/** A terminal agent's turn ends whenever it is quiet, so it gets this note unless it calls `cotal_yield`. */
const NO_ANSWER = "[The agent gave no answer, so its work may have failed or may still be running.]";

export type WorkflowTurns = {
  readonly submit: (turn: WorkflowTurn) => Promise<TurnResult>;
  readonly get: (key: string) => WorkflowTurn | undefined;
  readonly filesOf: (key: string) => readonly AttachedFile[];
  /**
   * Takes the result from the agent's final text, if it called neither the `cotal_yield` nor the `cotal_answer` tool.
   * An unanswered ask with attempts left is retried. `stoppedEarly` says why the agent did not finish.
   */
  readonly settleWithText: (key: string, text: string, stoppedEarly?: string) => void;
  /** Checks the argument of `cotal_answer`. If it throws, and no other answer follows, that error is the result's note. */
  readonly readAnswer: (key: string, text: string, form: AnswerForm) => TurnOutcome;
  /** Adds what one prompt has used to the result. This and `settle` do nothing unless `key` names an open turn. */
  readonly count: (key: string, usage: Usage, isTotal?: boolean) => void;
  /** Lists a person's messages in the result, as read by the agent. */
  readonly markSteered: (key: string, ids: string[]) => void;
  readonly settle: (key: string, outcome: TurnOutcome) => void;
};

type OpenTurn = {
  turn: WorkflowTurn;
  files: AttachedFile[];
  attempts: number;
  wasAmbiguous?: boolean;
  /** Why the previous answer was not accepted. */
  lastProblem?: string | undefined;
  /** Why the last call of `cotal_answer` was refused. */
  refusal?: string;
  steered?: string[];
} & PromiseWithResolvers<TurnResult>;

/** The key of a workflow turn's input, and the name of its result file. */
export const workflowKey = (id: string): string => createHash("sha256").update(id).digest("hex").slice(0, 32);

/** `parents` is absent for a program that asks its peers itself. */
export function createWorkflowTurns(
  context: Pick<RunnerContext, "dir" | "launch" | "command"> & { readonly ended?: AbortSignal },
  store: Store,
  queue: InputQueue,
  parents?: Parents,
): WorkflowTurns {
  const results = join(context.dir, AgentFile.Results);
  const open = new Map<string, OpenTurn>();
  /** A run sends each attempt of its `ask` as a new turn, which must still say what was wrong. By sender. */
  const lastUnanswered = new LRUCache<string, { turn: WorkflowTurn; note: string }>(upToEntries(MAX_STORED_RESULTS));
  const takeLastProblem = (turn: WorkflowTurn): string | undefined => {
    const last = lastUnanswered.get(turn.from);
    lastUnanswered.delete(turn.from);
    return last !== undefined && isSameQuestion(last.turn, turn) ? last.note : undefined;
  };
  const enqueue = (key: string, { turn, files, lastProblem: lastAttempt }: OpenTurn): void => {
    const { from, run, prompt: text, schema, jsonSchema } = turn;
    const [kind, attachedFiles] = [schema === undefined ? "turn" : "ask", files.length > 0 ? files : undefined];
    const message = { kind, from, run, text, schema, jsonSchema, lastAttempt, attachedFiles };
    const thread = threadOf(context.launch, from);
    queue.add({ key, kind: "workflow", from, thread, heading: workflowHeading(turn), message });
  };
  const takeUsage = (key: string): Usage[] => {
    const index = store.state.used.findIndex(([id]) => id === key);
    return index === -1 ? [] : store.state.used.splice(index, 1).map(([, usage]) => usage);
  };
  const settle: WorkflowTurns["settle"] = (key, outcome) => {
    const waiting = open.get(key);
    // The directory of a runner that has ended may have been removed.
    if (waiting === undefined || context.ended?.aborted === true) return;
    const [usage = {}] = takeUsage(key);
    const { steered } = waiting;
    const result = {
      ...outcome,
      at: Date.now(),
      ...(steered && { steered }),
      ...(Object.keys(usage).length > 0 && { usage }),
    };
    makeFolderDurably(results);
    replaceFile(join(results, key), JSON.stringify({ ...result, tags: [tagOf(waiting.turn.from)] }));
    for (const old of pushBounded(store.state.results, key, MAX_STORED_RESULTS))
      rmSync(join(results, old), { force: true });
    open.delete(key);
    queue.finish(queue.all().filter((input) => input.key === key));
    parents?.close(key, ["cancelled", "failed", "unanswered"].includes(outcome.status) ? "given-up" : "answered");
    waiting.resolve(result);
  };
  return {
    submit: async (turn) => {
      const key = workflowKey(turn.id);
      const known = open.get(key)?.promise ?? readResult(results, key);
      if (known !== undefined) return known;
      if (turn.jsonSchema !== undefined) assertUsableJsonSchema(turn.jsonSchema);
      const files = attachFiles(context, turn, threadOf(context.launch, turn.from));
      const lastProblem = takeLastProblem(turn);
      const waiting = { turn, files, lastProblem, attempts: 0, ...Promise.withResolvers<TurnResult>() };
      open.set(key, waiting);
      // After a restart, the replies to an earlier prompt continue the turn.
      if (parents?.isWaiting(key) === true) queue.emit("added");
      else enqueue(key, waiting);
      return waiting.promise;
    },
    get: (key) => open.get(key)?.turn,
    filesOf: (key) => open.get(key)?.files ?? [],
    settleWithText: (key, text, stoppedEarly) => {
      const waiting = open.get(key);
      if (waiting === undefined) return;
      const outcome = outcomeOf(waiting, text, stoppedEarly);
      if (outcome.status !== "unanswered") return settle(key, outcome);
      const { turn } = waiting;
      const { note } = outcome;
      // The first ambiguous answer is free, because most are only a right answer with a remark.
      if ("isDoubt" in outcome && waiting.wasAmbiguous !== true) waiting.wasAmbiguous = true;
      else waiting.attempts += 1;
      waiting.lastProblem = note;
      if (waiting.attempts < (turn.attempts ?? 1)) return enqueue(key, waiting);
      lastUnanswered.set(turn.from, { turn, note });
      settle(key, { status: "unanswered", note });
    },
    readAnswer: (key, text, form) => {
      try {
        return { status: "answered", value: parseAnswer(text, form) };
      } catch (thrown) {
        const waiting = open.get(key);
        if (waiting !== undefined) waiting.refusal = toCotalError(thrown).message;
        throw thrown;
      }
    },
    count: (key, usage, isTotal = false) => {
      if (!open.has(key)) return;
      const earlier = takeUsage(key);
      const total = totalUsage(isTotal ? [usage] : [...earlier, usage]);
      pushBounded(store.state.used, [key, total], MAX_STORED_RESULTS);
      store.saveSoon();
    },
    markSteered: (key, ids) => {
      const waiting = open.get(key);
      if (waiting !== undefined && ids.length > 0) waiting.steered = [...(waiting.steered ?? []), ...ids];
    },
    settle,
  };
}

function readResult(results: string, key: string): TurnResult | undefined {
  const stored = readJson<TurnResult & { tags?: string[] }>(results, key);
  delete stored?.tags;
  return stored;
}

/** Only an ask has a `schema`. Its answer is the JSON object in the text. */
function outcomeOf(waiting: OpenTurn, text: string, stoppedEarly: string | undefined): TurnOutcome | TextAnswer {
  const { turn } = waiting;
  const { schema } = turn;
  if (stoppedEarly !== undefined) {
    const note = `The agent stopped early: ${stoppedEarly}.`;
    if (schema !== undefined) return { status: "unanswered", note };
    return { status: "blocked", note: fitAnswer(`${note}\n\n${text}`.trim()) };
  }
  if (schema === undefined) return { status: "done", note: fitAnswer(text) || NO_ANSWER };
  return answerInText(text, turn, waiting);
}

/** Only the first attempt's prompt starts with the run's notices. */
const isSameQuestion = (earlier: WorkflowTurn, { prompt = "", schema, jsonSchema }: WorkflowTurn): boolean =>
  (earlier.prompt ?? "").endsWith(prompt) &&
  isDeepStrictEqual([earlier.schema, earlier.jsonSchema], [schema, jsonSchema]);
