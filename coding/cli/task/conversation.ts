/** Retells an earlier task to the coder of its follow-up. */
import { isObject } from "../../../shared/core/contract/json.ts";
import { keepEnd } from "../../../shared/core/contract/shorten.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";

type History = {
  readonly task: string;
  readonly earlier?: { readonly conversation: string } | undefined;
  readonly steps: readonly RunStep[];
  /** The end of the coder's log. */
  readonly log: readonly string[];
  readonly ending: string;
};

const MAX_LENGTH = 30_000;
const MAX_LOG_LENGTH = 6000;
const CUT_NOTICE = "[Earlier text is left out.]\n";

const endOf = (text: string, length: number): string =>
  text.length <= length ? text : keepEnd(text, length - CUT_NOTICE.length, CUT_NOTICE);

function said(who: string, record: unknown, field: string): string[] {
  const text = isObject(record) ? record[field] : undefined;
  return typeof text === "string" && text.trim() !== "" ? [`${who}:\n${text.trim()}`] : [];
}

export function conversationOf({ task, earlier, steps, log, ending }: History): string {
  const firstTurn = steps.find(({ kind }) => kind === "turn");
  const parts = steps.flatMap((step) => {
    const { kind, input, result } = step;
    if (kind === "ask") return said("The reviewer", result, "feedback");
    if (kind === "checkpoint") return said("The user", result, "note");
    if (kind === "receive") return said("The user", isObject(result) ? result["value"] : undefined, "text");
    // The first prompt only repeats the task and the conversation before it.
    const prompt = step === firstTurn ? [] : said("The coder was told", input, "prompt");
    return kind === "turn" ? [...prompt, ...said("The coder", result, "note")] : [];
  });
  const actions = log.length === 0 ? [] : [`The end of the coder's log:\n${endOf(log.join("\n"), MAX_LOG_LENGTH)}`];
  const all = [...(earlier ? [earlier.conversation] : []), `The user:\n${task}`, ...parts, ...actions, ending.trim()];
  return endOf(all.join("\n\n"), MAX_LENGTH).toWellFormed();
}
