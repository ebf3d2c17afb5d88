/** Workflow turns of an SDK program, which fetches and ends each with the manager's `turn-yield`. */
import { join } from "node:path";
import type { ProgramTurn, YieldedTurn } from "../../../../shared/agents/contract/manager-shapes.ts";
import { waitAtMost } from "../../../../shared/core/async/wait.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { RunnerContext } from "../context.ts";
import type { Commands, TurnOutcome, TurnResult, WorkflowTurn } from "../control/protocol.ts";
import { AgentFile, readJson } from "../files.ts";
import { fitAnswer } from "../long-text.ts";
import { parseAnswer } from "../answers/answers.ts";
import { InputQueue } from "../turns/queue.ts";
import { openStore } from "../store.ts";
import { createWorkflowTurns, workflowKey } from "./open-workflow-turns.ts";
import { tagOf } from "../erase/selection.ts";

export type ProgramTurns = Pick<Commands, "turn" | "cancelTurn" | "turn-yield">;

/** Shorter than the manager's own wait. */
const POLL_MS = 4000;

/** A program that has not asked for a turn by `startsBy` (as `performance.now()`) is taken not to want any. */
export function programTurns(
  context: Pick<RunnerContext, "dir" | "launch" | "command" | "status" | "transcript">,
  startsBy: number,
): ProgramTurns {
  const { dir, status, transcript } = context;
  const store = openStore(dir);
  const queue = new InputQueue(store);
  const workflows = createWorkflowTurns(context, store, queue);
  const asked = Promise.withResolvers<void>();
  let added = Promise.withResolvers<void>();
  queue.on("added", () => {
    added.resolve();
    added = Promise.withResolvers<void>();
  });
  let hasAsked = false;
  let endTagging: (() => void) | undefined;
  /** The turn that the program was last given, until it ends. */
  let current: string | undefined;
  /** The program learns of a cancellation by asking for its turn again, so that request must not wait. */
  let isCancellationUnseen = false;

  const next = (): ProgramTurn | undefined => {
    const id = queue.all()[0]?.key ?? "";
    const turn = workflows.get(id);
    if (turn === undefined) return undefined;
    const { from, run, prompt = "", schema, jsonSchema, requester = { id: from }, madeFor } = turn;
    if (current !== id) {
      endTagging?.();
      endTagging = transcript.beginTurn(undefined, () => ({ tags: [tagOf(from)], requester: requester.id }));
      transcript.ofThread(undefined).add("prompt", prompt);
    }
    current = id;
    status.set({ state: "working" });
    const files = workflows.filesOf(id).map(({ name, path }) => ({ name, path }));
    return { id, from, requester, madeFor, run, prompt, schema, jsonSchema, files };
  };
  const settle = (id: string, outcome: TurnOutcome): void => {
    if (current === id) {
      current = undefined;
      isCancellationUnseen = outcome.status === "cancelled";
      const turns = status.get().turns + 1;
      transcript.add("turn", `Turn ${turns} ended: ${outcome.status}`);
      endTagging?.();
      status.save({ state: "idle", turns });
    }
    workflows.settle(id, outcome);
  };
  const end = (yielded: YieldedTurn): void => {
    const turn = workflows.get(yielded.id);
    if (turn !== undefined) return settle(yielded.id, outcomeOf(turn, yielded));
    // A repeated request finds the stored result.
    if ((readJson<TurnResult>(join(dir, AgentFile.Results), yielded.id)?.status ?? "cancelled") !== "cancelled") return;
    throw notExecuted(ErrorCode.Cancelled, "nobody is waiting for this turn", "take the next one");
  };
  return {
    turn: async (turn) => {
      // Queued first, so that the turn can be cancelled while the program starts.
      const result = workflows.submit(turn);
      if (!hasAsked) await waitAtMost(Promise.race([asked.promise, result]), Math.max(0, startsBy - performance.now()));
      const note = "its program takes no turns; call takeTurns from cotal/agents when it starts";
      if (!hasAsked) settle(workflowKey(turn.id), { status: "failed", note });
      return result;
    },
    cancelTurn: ({ id }) => settle(workflowKey(id), { status: "cancelled", note: "the turn was cancelled" }),
    "turn-yield": async ({ ended }) => {
      if (ended !== undefined) return (end(ended), {});
      hasAsked = true;
      asked.resolve();
      if (queue.all().length === 0 && !isCancellationUnseen) await waitAtMost(added.promise, POLL_MS);
      isCancellationUnseen = false;
      return { turn: next() };
    },
  };
}

function outcomeOf(turn: WorkflowTurn, { status, to, note, value }: YieldedTurn): TurnOutcome {
  if (status === "failed") return { status, note: fitAnswer(note ?? "its program gave no reason") };
  if (turn.schema !== undefined) return { status: "answered", value: parseAnswer(JSON.stringify(value ?? null), turn) };
  if (value !== undefined) throw badRequest("this turn is not a question", "omit value");
  if (status === "handoff" && !to) throw badRequest("a handoff needs the field to");
  return {
    status: status ?? "done",
    ...(status === "handoff" && to && { to }),
    ...(note && { note: fitAnswer(note) }),
  };
}
