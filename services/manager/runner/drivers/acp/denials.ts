/**
 * Tells the model why a person denied a tool call. ACP's answer to a request cannot carry text, so the prompt is
 * cancelled, before the model tries something else, and the reason is sent as another prompt within the same turn.
 */
import type { PromptMessage } from "../../prompts/message.ts";
import { type Reader, writePrompt } from "../../prompts/prompt-format.ts";
import { Heading } from "../../prompts/prompts.ts";
import type { Send } from "./recovery.ts";
import type { Decision } from "../driver.ts";

export type Denials = {
  /** Runs `permit` for one request, and returns whether the call is allowed. Undefined withdraws the request. */
  readonly decide: (permit: () => Promise<Decision>) => Promise<boolean | undefined>;
  /** Makes `send` deliver the reasons. One that is given between turns goes with the next prompt. */
  readonly sending: (send: Send) => Send;
};

export function relayDenials(cancelPrompt: () => void, isTurnCancelled: () => boolean, reader: Reader): Denials {
  const notes: PromptMessage[] = [];
  let undecided = 0;
  let prompt: "none" | "running" | "cancelled" = "none";

  const cancelForNotes = (): void => {
    // Cancelling would withdraw the requests that a person may be reading.
    if (notes.length === 0 || undecided > 0 || prompt !== "running") return;
    prompt = "cancelled";
    cancelPrompt();
  };
  const takeNotes = (): string[] =>
    notes.length === 0 ? [] : [writePrompt([{ heading: Heading.Denied, messages: notes.splice(0) }], reader)];
  return {
    decide: async (permit) => {
      if (prompt === "cancelled") return undefined;
      undecided += 1;
      const { allow, note } = await permit().finally(() => (undecided -= 1));
      if (note !== undefined) notes.push(note);
      // The answer is sent first. A call that was just allowed is left to run.
      if (allow === false) setImmediate(cancelForNotes);
      return allow;
    },
    sending: (send) => async (sessionId, text) => {
      let tokens: number | undefined;
      for (let lines = [text]; ; lines = []) {
        prompt = "running";
        const result = await send(sessionId, [...takeNotes(), ...lines].join("\n"));
        prompt = "none";
        if (result.tokens !== undefined) tokens = (tokens ?? 0) + result.tokens;
        if (notes.length === 0 || result.ended !== "normally" || isTurnCancelled()) return { ...result, tokens };
      }
    },
  };
}
