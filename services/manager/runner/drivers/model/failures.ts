/** Why a model agent cannot go on, and what a provider's error means. */
import { APICallError } from "@ai-sdk/provider";
import type { ModelApi } from "../../../../../shared/agents/programs/model-api.ts";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";
import { systemCode } from "../../../../../shared/core/contract/errors.ts";
import type { ConditionCode } from "../driver.ts";
import { explainError, refusesImages } from "../vendors.ts";
import { ConnectionFailure } from "../../streaming-fetch.ts";

type OutageFacts = {
  readonly code: ConditionCode;
  /** Set if the error could also be about this prompt alone. */
  readonly isUncertain?: boolean;
  readonly retryAfterMs?: number | undefined;
};

/** The work waits, and then continues from its last stored step. Any other error fails it. */
export class Outage extends Error {
  readonly facts: OutageFacts;

  constructor(message: string, facts: OutageFacts) {
    super(message);
    this.facts = facts;
  }
}

export class PromptTooLong extends Error {}

/** Google answers with 400. */
const WRONG_KEY = /API key (?:not valid|expired)/;
/** Anthropic answers with 400. */
const NO_CREDIT = /^(?:Your credit balance is too low|You have reached your specified .*API usage limits)/;
/**
 * OpenAI answers with 429 if one request exceeds the tokens of a minute, so that waiting would never help. Ollama answers with 500
 * if it has dropped the question itself to make room.
 */
const ALSO_TOO_LONG = /^Request too large for |^no user query found in messages/;
/** The statuses of the errors that Anthropic and OpenAI report inside a stream. */
const STATUS_OF_TYPE: Readonly<Record<string, number>> = {
  invalid_request_error: 400,
  rate_limit_error: 429,
  overloaded_error: 529,
};

/** The status decides before the words do, because an error can quote a sender's text. */
export function explainModelError(thrown: unknown, { model, key }: ModelApi): Error {
  if (thrown instanceof ConnectionFailure) return new Outage(thrown.message, { code: "server" });
  const said = messageOf(thrown);
  const status = statusOf(thrown);
  const message = `the call of ${model} failed${status === undefined ? "" : ` with HTTP ${status}`}: ${said}`;
  if (status === undefined) return new Outage(message, { code: "server", isUncertain: true });

  // The provider's own message can have a part of the key, and this one goes to the sender.
  if (status === 401 || (status === 400 && WRONG_KEY.test(said))) {
    const next = key === undefined ? "name a key's variable with keyVariable" : `check ${key.variable}`;
    return new Error(`the provider of ${model} refused the agent's key (HTTP ${status}); its operator must ${next}`);
  }
  const body = APICallError.isInstance(thrown) ? thrown.responseBody : undefined;
  const explained = explainError({ code: status, message: body || said });
  if (status === 413 || explained.conversation === "full" || ALSO_TOO_LONG.test(said))
    return new PromptTooLong(message);
  const isUnpaid =
    status === 402 || at(thrown, "data", "error", "code") === "insufficient_quota" || NO_CREDIT.test(said);
  if (isUnpaid) return new Outage(message, { code: "billing" });

  const retryAfterMs = retryAfterOf(thrown);
  if (status === 429) return new Outage(message, { code: "rate_limit", retryAfterMs });
  if (status === 503 || status === 529) return new Outage(message, { code: "overloaded", retryAfterMs });
  const mayPass = (status >= 500 && status !== 501) || status === 408 || status === 409;
  if (!mayPass || refusesImages(explained)) return new Error(message);
  return new Outage(message, { code: "server", isUncertain: true, retryAfterMs });
}

function messageOf(thrown: unknown): string {
  const cause = systemCode(at(thrown, "cause")) ?? systemCode(thrown);
  if (cause !== undefined && /^E[A-Z]+$/.test(cause)) return `its connection broke (${cause})`;
  const message = at(thrown, "message");
  if (typeof message === "string" && message !== "") return message;
  return APICallError.isInstance(thrown) ? (thrown.responseBody ?? "") : JSON.stringify(thrown);
}

/** Undefined if the reply began well, and then broke off or had an error without a status. */
function statusOf(thrown: unknown): number | undefined {
  const status = Number(at(thrown, "statusCode") ?? at(thrown, "code"));
  return status >= 300 && status < 600 ? status : STATUS_OF_TYPE[String(at(thrown, "type"))];
}

/** Google states the delay in the error's details. */
function retryAfterOf(thrown: unknown): number | undefined {
  if (!APICallError.isInstance(thrown)) return undefined;
  const { "retry-after": header, "retry-after-ms": milliseconds } = thrown.responseHeaders ?? {};
  const seconds = header ?? /"retryDelay":\s*"([\d.]+)s"/.exec(thrown.responseBody ?? "")?.[1];
  const delays = [Number(milliseconds), Number(seconds) * 1000, Date.parse(header ?? "") - Date.now()];
  return delays.find((delay) => Number.isFinite(delay));
}
