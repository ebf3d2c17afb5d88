/**
 * Decides whether a reply, or the task that the server has stored, has the agent's answer.
 *
 * Invariants
 * 1. An answer comes from one of the two, and is never assembled from both.
 * 2. If part of a reply is missing, its other parts are never the answer. Nor is a stored task that lacks what the reply had.
 * 3. Each use of the stored task in place of a stream is logged.
 */
import { isDeepStrictEqual } from "node:util";
import { TaskState } from "@a2a-js/sdk";
import type { Reply } from "../reply.ts";
import { textIn } from "../wire/parts.ts";
import { startsInsideSentence } from "./artifacts.ts";
import { type TaskView, saysOnlyCompleted } from "./task-view.ts";
import { answerText } from "./text-and-files.ts";

type Log = (line: string) => void;

type Sources = {
  /** Absent if an earlier attempt has got the reply, or if it was lost. */
  readonly reply: Reply | undefined;
  /** It has ended, or needs input. */
  readonly stored: TaskView;
  /** Set if a reply has had artifacts, or text that could not be placed. */
  readonly needsArtifacts: boolean;
};

const textOf = (view: TaskView): string => answerText(view.answer.groups, false);

const requestOf = ({ interruption }: TaskView): string | undefined =>
  interruption?.kind === "confirmation" ? interruption.calls.map(({ id }) => id).join() : interruption?.text;

function gapIn(reply: Reply | undefined): string {
  if (reply === undefined) return "its reply was interrupted";
  const [fault] = reply.view.faults;
  return fault ?? (reply.isBroken ? "its stream broke" : "its reply ended before its task");
}

/** The error for a reply whose answer is not certain. `lack` says why the stored task does not help. */
export function uncertain(reply: Reply | undefined, lack: string, gap = gapIn(reply)): Error {
  const advice =
    reply?.isStream === true ? "try streaming: false in the persona" : "make the server keep its answer as an artifact";
  return new Error(`${gap}, and ${lack}; ${advice}`);
}

/** For a stream that has ended without a fault. `stored` is absent if it could not be read. */
export function confirmedAnswer(reply: Reply, stored: TaskView | undefined, log: Log): TaskView {
  const streamed = reply.view;
  if (streamed.needsInput) {
    // LangGraph streams only one of several interrupts that occur together.
    const hasOthers = stored?.interruption !== undefined && requestOf(stored) !== requestOf(streamed);
    if (hasOthers) log("Its stored task asks for more than its stream did, so the request is that of the stored task");
    return hasOthers ? stored : streamed;
  }
  if (stored?.hasFailed === true) {
    log("Its stream has completed, but its stored task has failed");
    return stored;
  }
  if (stored?.isCompleted === true && hasAllOf(stored, streamed)) {
    if (textOf(stored) === textOf(streamed) && isDeepStrictEqual(otherParts(stored), otherParts(streamed)))
      return streamed.unreadInAnswer === undefined ? streamed : stored;
    log("Its stream differs from its stored task, so the answer is that of the stored task");
    return stored;
  }
  const doubt = doubtAbout(streamed);
  if (doubt !== undefined) throw uncertain(reply, "no stored task confirms the answer", doubt);
  return streamed;
}

/** For a reply that has a fault, or that ended before its task did. Throws unless the answer is certain. */
export function recoveredAnswer(sources: Sources, log: Log): TaskView {
  const { reply, stored } = sources;
  const isPolled = reply !== undefined && !reply.isStream && !reply.hasFaults;
  if (stored.hasFailed || (isPolled && reply.view.artifacts.isEmpty)) return stored;
  if (reply !== undefined && stored.isCompleted && stored.artifacts.isEmpty && lacksOnlyFinalStatus(reply)) {
    log("Its stream had no final status, but its stored task has completed");
    reply.view.state = TaskState.TASK_STATE_COMPLETED;
    return reply.view;
  }
  const lack = lackIn(sources);
  if (lack !== undefined) throw uncertain(reply, `its stored task ${lack}`);
  if (!isPolled) log(`The answer is that of its stored task, because ${gapIn(reply)}`);
  return stored;
}

/** Returns why the stored task cannot take the place of the reply. */
function lackIn({ reply, stored, needsArtifacts }: Sources): string | undefined {
  const streamed = reply?.view;
  if (stored.interruption !== undefined) return undefined;
  if (!stored.artifacts.isEmpty)
    return streamed === undefined || hasArtifactsOf(stored, streamed) ? undefined : "has only part of what it sent";

  const { source, groups } = stored.answer;
  const text = textOf(stored);
  if (source === "nothing") return stored.needsInput ? "has no question" : "has no answer";
  const hasFile = groups.flat().some(({ content }) => content?.$case === "raw");
  const lacksContent =
    streamed === undefined
      ? needsArtifacts
      : !streamed.artifacts.isEmpty ||
        streamed.unplacedTexts.some((unplaced) => !text.includes(unplaced)) ||
        (reply?.hasLostEvent === true && !hasFile);
  if (lacksContent) return "has no artifacts";
  const isSameMessage = streamed?.isCompleted === true && textIn(streamed.statusParts) === textIn(stored.statusParts);
  if (saysOnlyCompleted(textIn(stored.statusParts)) && !isSameMessage) return "says only that it has completed";
  const lacksProgress = source === "history" && streamed !== undefined && !hasProgressOf(stored, streamed);
  return lacksProgress ? "has only part of what it sent" : undefined;
}

function lacksOnlyFinalStatus({ view, hasFaults, isBroken }: Reply): boolean {
  const isWhole = !view.artifacts.isEmpty && view.artifacts.current.every(({ isFinished }) => isFinished);
  return isWhole && !hasFaults && !isBroken && doubtAbout(view) === undefined;
}

/** Returns a sign that a stream is not whole, which can also be a server's habit. */
function doubtAbout(view: TaskView): string | undefined {
  const { source } = view.answer;
  if (source === "progress" && view.isOutOfOrder) return "its updates came out of order";
  const isCut = view.artifacts.current.some(
    ({ lacksStart, parts }) => lacksStart && startsInsideSentence(textIn(parts)),
  );
  return isCut ? "it continued an artifact that it had not started" : undefined;
}

/** Servers store less than they send, so a stored task counts only if it has what the stream's answer was made from. */
function hasAllOf(stored: TaskView, streamed: TaskView): boolean {
  if (stored.unreadInAnswer !== undefined) return false;
  if (!stored.artifacts.isEmpty) return hasArtifactsOf(stored, streamed) && stored.answer.source === "artifacts";
  if (saysOnlyCompleted(textIn(stored.statusParts))) return false;
  if (streamed.answer.source === "nothing") return true;
  return streamed.answer.source === "progress" && stored.answer.source === "history" && hasProgressOf(stored, streamed);
}

function hasArtifactsOf(stored: TaskView, streamed: TaskView): boolean {
  const storedText = textOf(stored);
  return streamed.artifacts.current.every(({ id, parts, pieces }) => {
    const copy = stored.artifacts.current.find((artifact) => artifact.id === id);
    if (copy === undefined) {
      const isInStored = (value: unknown): boolean => otherParts(stored).some((each) => isDeepStrictEqual(each, value));
      const others = parts.flatMap(({ content }) => (content === undefined || content.$case === "text" ? [] : content));
      return storedText.includes(textIn(parts).trim()) && others.every(isInStored);
    }
    // Some servers store only the first or the last chunk.
    return new Set(pieces).size < 2 || ![pieces[0], pieces.at(-1), ""].includes(textIn(copy.parts));
  });
}

function hasProgressOf(stored: TaskView, streamed: TaskView): boolean {
  const texts = new Set(stored.history.updates.map(({ parts }) => textIn(parts)));
  return streamed.progress.updates.every(({ parts }) => textIn(parts) === "" || texts.has(textIn(parts)));
}

const otherParts = ({ answer }: TaskView): unknown[] =>
  answer.groups.flat().flatMap(({ content }) => (content === undefined || content.$case === "text" ? [] : content));
