/** Makes the end of a turn the result of a tracked request. Only a complete answer counts as `answered`. */
import { type Json, nonJsonPath } from "../../../../shared/core/contract/canonical.ts";
import { isUnreachable, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../../shared/core/contract/json.ts";
import type { ListedPart } from "../../../../shared/requests/contract/answer-parts.ts";
import type { Part } from "../../../../shared/messaging/contract/parts.ts";
import type { ReplyPart } from "../../../../shared/requests/contract/requests.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { RunnerContext } from "../context.ts";
import type { TurnOutcome } from "../control/protocol.ts";
import { MAX_ANSWER_BYTES, isTooLong } from "../long-text.ts";
import { AnswerFiles } from "../answers/answer-files.ts";
import type { TurnEnd } from "./final-text.ts";
import { questionsIn } from "../answers/questions.ts";
import { sendAutomatic, sendNotice } from "../answers/replies.ts";
import type { Request, TrackedRequest } from "../store.ts";
import { answerInText } from "../answers/text-answer.ts";

type Context = RunnerContext & { readonly session: Session };
type Result = { readonly state: ReplyPart["state"]; readonly text: string; readonly value?: Json };

/** What the model did with tools. See `Turn`. */
type ToolUse = {
  readonly outcome: TurnOutcome | undefined;
  readonly answer: { readonly content: unknown; readonly at: number } | undefined;
};

/** How many turns the agent gets to give an answer that matches the schema. */
const SCHEMA_ATTEMPTS = 3;
/** How deep the list of parts is nested in the reply to a request for the result. */
const LISTED_PARTS_DEPTH = 6;
const TOO_LONG: Result = {
  state: "failed",
  text: `The answer's text is over ${MAX_ANSWER_BYTES / 1024} KiB. Ask for a shorter answer, or for a file.`,
};

export class TrackedAnswer {
  readonly files: AnswerFiles;
  readonly #context: Context;
  readonly #request: Request;
  readonly #tracked: TrackedRequest;
  /** Set if a later turn continues the request, and will send the files. */
  #continues = false;
  #value: Json | undefined;
  #parts: readonly ListedPart[] | undefined;

  constructor(context: Context, request: Request, tracked: TrackedRequest) {
    this.#context = context;
    this.#request = request;
    this.#tracked = tracked;
    this.files = new AnswerFiles(context, request);
  }

  /** Adds data to an answer that has no schema. */
  readonly setValue = (value: Json): void => {
    this.#value = value;
  };

  readonly setParts = (parts: readonly ListedPart[]): void => {
    this.#parts = parts;
  };

  promptFields(): object {
    const { schema, jsonSchema, mismatches } = this.#tracked;
    return {
      thread: this.#request.contextId,
      schema,
      jsonSchema,
      lastAttempt: mismatches?.at(-1),
      saveFilesIn: this.files.directory,
    };
  }

  /** `waits` is set if a later turn continues the request. */
  conclude(tools: ToolUse, ending: TurnEnd, waits: boolean): Result | "ask-again" {
    this.#tracked.conversationLost ??= this.#tracked.isFollowUp === true && ending.isNewConversation === true;
    const result = waits ? ({ state: "working", text: textOf(tools, ending) } as const) : this.#resultOf(tools, ending);
    this.#continues = result === "ask-again" || result.state === "working";
    return result;
  }

  #resultOf(tools: ToolUse, ending: TurnEnd): Result | "ask-again" {
    const { outcome } = tools;
    const text = textOf(tools, ending);
    if (outcome?.status === "answered") return { state: "answered", text: "", value: outcome.value };
    const isTruncated = ending.isTruncated === true || isTooLong(text);
    if (outcome?.status === "done")
      return isTruncated ? TOO_LONG : { state: "answered", text: text || (outcome.note ?? "") };
    if (outcome !== undefined) {
      const state = questionsIn(outcome).length > 0 ? "needs-input" : "failed";
      return { state, text: outcome.note ?? (text || `The agent ended its turn as ${outcome.status}.`) };
    }
    if (ending.stoppedEarly !== undefined) {
      return { state: "failed", text: `The agent stopped early: ${ending.stoppedEarly}.\n\n${text}`.trim() };
    }
    if (this.#context.preset.hidesEarlyStops === true && ending.endedSilently === true && tools.answer === undefined) {
      return { state: "failed", text: "The agent gave no final text, as after a refusal or at a token limit." };
    }
    if (isTruncated) return TOO_LONG;
    const { schema } = this.#tracked;
    if (schema === undefined)
      return { state: "answered", text, ...(this.#value !== undefined && { value: this.#value }) };

    const found = answerInText(text, this.#tracked, { lastProblem: this.#tracked.mismatches?.at(-1) });
    if (found.status === "answered") return { state: "answered", text: "", value: found.value };
    const attempts = (this.#tracked.mismatches ??= []).push(found.note);
    if (attempts < SCHEMA_ATTEMPTS) return "ask-again";
    return { state: "failed", text: `No answer matched the schema in ${attempts} turns: ${found.note}` };
  }

  /** Throws only if sending it again may help. */
  async send({ state, text, value }: Result): Promise<void> {
    const { session } = this.#context;
    try {
      const attached: Part[] = state === "working" ? [] : await this.files.upload();
      if (value !== undefined) attached.push({ kind: "data", data: value });
      if (state === "answered" && text === "" && attached.length === 0) {
        await sendNotice(session, this.#request, `ended its turn without an answer; see cotal logs ${session.me.name}`);
      } else await sendAutomatic(session, this.#request, text, state, attached, this.#partsBeside(text, value));
    } catch (thrown) {
      if (isUnreachable(thrown)) throw thrown;
      await sendNotice(session, this.#request, `could not send its answer: ${toCotalError(thrown).message}`);
    }
  }

  /** The list repeats the answer. It must not make one fail that can be sent without it. */
  #partsBeside(text: string, value: Json | undefined): readonly ListedPart[] | undefined {
    if (this.#parts === undefined) return undefined;
    const fits = encodeJson([text, value ?? null, this.#parts]).length <= MAX_ANSWER_BYTES;
    if (fits && nonJsonPath(this.#parts, "parts", LISTED_PARTS_DEPTH) === undefined) return this.#parts;
    this.#context.transcript.add("runner", "Its answer has no list of parts, because that is too large or too deep");
    return undefined;
  }

  cleanUp(): void {
    if (!this.#continues) this.files.remove();
  }
}

/** The model may have sent the answer with a tool and then only remarked on that, so the result has both. */
export function textOf({ answer }: ToolUse, { text, writtenAt = Infinity }: TurnEnd): string {
  if (typeof answer?.content !== "string") return text;
  const isNew = writtenAt > answer.at && text !== answer.content;
  return isNew ? `${answer.content}\n\n${text}`.trim() : answer.content;
}
