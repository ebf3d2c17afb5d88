/** Decides what a prompt leaves out when a conversation has outgrown its model. The stored conversation keeps everything. */
import type { ModelStep, Step } from "../../../../../shared/requests/contract/conversations.ts";
import type { Round } from "./conversation.ts";
import { modelSteps } from "./messages.ts";

export type Shortening = ModelStep["shortened"];

const MIN_RESULT_LENGTH = 500;
/** Prose has about four characters for a token, and hardly any text has this many. */
const MAX_CHARACTERS_PER_TOKEN = 16;
const MIN_COMPARED_LENGTH = 200;

/** Continues where the model's last call left off, so that no call is spent on finding that again. */
export function shorteningSoFar(earlier: readonly Round[], steps: readonly Step[]): Shortening {
  const own = modelSteps(steps).at(-1);
  if (own !== undefined) return own.shortened;
  const from = modelSteps(earlier.flatMap((round) => round.steps)).at(-1)?.shortened?.from ?? 0;
  return from > 0 ? { from } : undefined;
}

/** Leaves out the older half of the earlier rounds, or else half of the longest result. Returns undefined if nothing more can go. */
export function shorter(
  last: Shortening,
  earlier: readonly Round[],
  position: number,
  steps: readonly Step[],
): Shortening {
  const { from = 0, resultLength = Infinity } = last ?? {};
  const shown = earlier.filter((round) => round.position >= from);
  if (shown.length > 0) {
    const lastOmitted = shown[Math.ceil(shown.length / 2) - 1]?.position ?? position;
    return { from: lastOmitted + 1 };
  }
  const longest = Math.max(0, ...steps.map((step) => (step.kind === "result" ? step.text.length : 0)));
  const halved = Math.floor(Math.min(resultLength, longest) / 2);
  return halved < MIN_RESULT_LENGTH ? undefined : { from, resultLength: halved };
}

/**
 * Ollama drops the oldest messages without an error. That shows in its count of tokens, which does not grow with the prompt.
 * Only the first calls of two rounds are compared, because a model's template can leave the tools out of later ones.
 */
export function hasServerShortened(earlier: readonly Round[], steps: readonly Step[]): boolean {
  const hasTooFewTokens = ({ tokens, promptLength }: ModelStep): boolean =>
    tokens !== undefined && tokens.input < promptLength / MAX_CHARACTERS_PER_TOKEN;
  if (modelSteps(steps).some(hasTooFewTokens)) return true;
  const [own] = modelSteps(steps);
  return earlier.some((round) => {
    const [other] = modelSteps(round.steps);
    if (own?.tokens === undefined || other?.tokens === undefined || own.setup !== other.setup) return false;
    const added = own.promptLength - other.promptLength;
    return added >= MIN_COMPARED_LENGTH && own.tokens.input - other.tokens.input < added / MAX_CHARACTERS_PER_TOKEN;
  });
}
