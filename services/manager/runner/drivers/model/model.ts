/** A persona's model, with its settings and its price. A call waits through a short outage or rate limit. */
import type { LanguageModelV4CallOptions } from "@ai-sdk/provider";
import { REASONING_EFFORTS, type Price } from "../../../../../shared/agents/files/model-fields.ts";
import type { ModelApi } from "../../../../../shared/agents/programs/model-api.ts";
import { retry } from "../../../../../shared/core/async/retry.ts";
import { pause } from "../../../../../shared/core/async/wait.ts";
import type { ModelStep } from "../../../../../shared/requests/contract/conversations.ts";
import type { RunnerContext } from "../../context.ts";
import { Outage, explainModelError } from "./failures.ts";
import { type Reply, type ReplyListener, openLanguageModel, streamReply } from "./provider.ts";

export type ModelCall = Pick<LanguageModelV4CallOptions, "prompt" | "tools" | "responseFormat">;

/** `onAttempt` is called before each attempt, whose text replaces that of the last. */
type CallListener = ReplyListener & { readonly onAttempt: () => void };

export type Model = {
  readonly name: string;
  /** Throws an `Outage`, a `PromptTooLong`, or an error that waiting would not cure. */
  readonly call: (
    call: ModelCall,
    listener: CallListener,
    signal: AbortSignal,
  ) => Promise<Reply & Pick<ModelStep, "cost">>;
};

/** After these, the runner pauses the whole agent, with longer delays. */
const ATTEMPTS = 3;
/** The runner waits for a longer `Retry-After` as for a usage limit, so that `cotal ps` shows it and a fallback can take over. */
export const MAX_SHORT_WAIT_MS = 60_000;

export function openModel({ launch: { persona }, timings }: RunnerContext, api: ModelApi): Model {
  const { temperature, maxOutputTokens, price } = persona;
  const reasoning = REASONING_EFFORTS.find((effort) => effort === persona.variant);
  const settings = {
    ...(temperature !== undefined && { temperature }),
    ...(maxOutputTokens !== undefined && { maxOutputTokens }),
    ...(reasoning !== undefined && { reasoning }),
    // A strict schema can have no optional field.
    providerOptions: { openaiCompatible: { strictJsonSchema: false } },
  };
  let loading: ReturnType<typeof openLanguageModel> | undefined;
  /** A `Retry-After` holds for all conversations. On the clock of `performance.now()`. */
  let notBefore = 0;

  const attempt = async (call: ModelCall, listener: CallListener, signal: AbortSignal): Promise<Reply | Outage> => {
    const model = await (loading ??= openLanguageModel(api));
    while (performance.now() < notBefore && !signal.aborted) await pause(notBefore - performance.now(), signal);
    signal.throwIfAborted();
    listener.onAttempt();
    try {
      return await streamReply(model, { ...settings, ...call, abortSignal: signal }, listener);
    } catch (thrown) {
      signal.throwIfAborted();
      const error = explainModelError(thrown, api);
      if (!(error instanceof Outage)) throw error;
      const { code, retryAfterMs = 0 } = error.facts;
      if (code === "billing" || retryAfterMs > MAX_SHORT_WAIT_MS) throw error;
      notBefore = Math.max(notBefore, performance.now() + retryAfterMs);
      return error;
    }
  };

  return {
    name: api.model,
    call: async (call, listener, signal) => {
      const delay = { baseMs: timings.retryMs / 4, capMs: timings.retryMs, jitter: 0.5 };
      const until = (result: Reply | Outage): boolean => !(result instanceof Outage);
      const reply = await retry({ until, attempts: ATTEMPTS, delay, signal }, () => attempt(call, listener, signal));
      if (reply instanceof Outage) throw reply;
      return { ...reply, cost: price && reply.tokens && costOf(reply.tokens, price) };
    },
  };
}

function costOf({ input, output, cached = 0 }: NonNullable<ModelStep["tokens"]>, price: Price): ModelStep["cost"] {
  const { cachedInput = price.input, currency = "USD" } = price;
  return { amount: ((input - cached) * price.input + cached * cachedInput + output * price.output) / 1e6, currency };
}
