/**
 * Sends the prompts of one ACP conversation, one at a time, and finds out how each ended.
 *
 * A turn can take several prompts: after a denied tool call, without its images, or in a new session.
 */
import { createHash } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { PromptResponse, SessionUpdate } from "@agentclientprotocol/sdk";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";
import { type AnswerJsonSchema, JSON_SCHEMA_KEY } from "../../../../../shared/requests/contract/answer-schema.ts";
import { fitAnswer, isTooLong } from "../../long-text.ts";
import { withoutMentions } from "../../prompts/prompts.ts";
import type { ConversationState } from "../../store.ts";
import { expandsOf } from "../../prompts/prompt-format.ts";
import type { TurnImages } from "./images.ts";
import type { AcpProgram } from "./program.ts";
import type { Attempt } from "./recovery.ts";
import { RunningTotal, Usage } from "./running-total.ts";
import { type Prompted, steerPrompt } from "./steering.ts";
import { type Collected, collectUpdates } from "./updates.ts";
import type { OutputListener, Steered } from "../driver.ts";
import {
  type Explained,
  earlyStopIn,
  earlyStopOf,
  endingOf,
  newSuppliedText,
  tokensOf,
  uncountedThoughts,
} from "../vendors.ts";
import type { TraceContext } from "../../../../../shared/endpoints/contract/wire/envelope.ts";

type TurnSettings = {
  readonly output?: OutputListener | undefined;
  /** The schema of the turn's answer. */
  readonly jsonSchema?: AnswerJsonSchema | undefined;
  readonly trace?: TraceContext;
};

export class PromptSender {
  readonly #program: AcpProgram;
  readonly #memory: ConversationState;
  readonly #images: TurnImages;
  readonly #total: RunningTotal;
  #settings: TurnSettings = {};
  #isCancelled = false;
  #hasWorked = false;
  #latest: Prompted | undefined;
  /** The text that senders and tools have supplied for the latest prompt. */
  #supplied = newSuppliedText();

  constructor(program: AcpProgram, memory: ConversationState, images: TurnImages) {
    this.#program = program;
    this.#memory = memory;
    this.#images = images;
    this.#total = new RunningTotal(program.usageStyle, memory);
  }

  /** The prompt that was sent last. Undefined while a session is being opened, when updates only replay it. */
  get latest(): Prompted | undefined {
    return this.#latest;
  }

  /** The latest prompt, until it ends. */
  get running(): Prompted | undefined {
    return this.#latest?.isPrompted === true ? this.#latest : undefined;
  }

  get isTurnCancelled(): boolean {
    return this.#isCancelled;
  }

  get hasWorkedInTurn(): boolean {
    return this.#hasWorked;
  }

  startTurn(settings: TurnSettings): void {
    this.#settings = settings;
    this.#isCancelled = false;
    this.#hasWorked = false;
  }

  cancelTurn(): void {
    this.#isCancelled = true;
    this.cancelPrompt();
  }

  /** Stops whatever the program is doing in the latest session. The turn may continue with another prompt. */
  cancelPrompt(): void {
    if (this.#latest === undefined) return;
    // This fails only if the connection has closed, which stops the runner.
    this.#program.agent.notify("session/cancel", { sessionId: this.#latest.sessionId }).catch(() => undefined);
  }

  /** Call it before a session is opened. */
  forgetLatest(): void {
    this.#latest = undefined;
  }

  addUpdate(update: SessionUpdate): void {
    this.#latest?.updates.add(update);
    const isFromTool = update.sessionUpdate === "tool_call" || update.sessionUpdate === "tool_call_update";
    if (isFromTool) this.#supplied.add(JSON.stringify(update));
  }

  async send(sessionId: string, body: string): Promise<Attempt> {
    // A cancellation can arrive while a conversation is being opened.
    if (this.#isCancelled) return { ended: "normally", text: "", stoppedEarly: "it was cancelled" };
    const prompt = this.#startPrompt(sessionId, body);
    const text = this.#promptText(sessionId, body);
    try {
      const response = await this.#request(sessionId, text);
      // The SDK can deliver a response before the notifications that arrived with it.
      await nextTurn();
      return this.#endWithResponse(prompt, response);
    } catch (error) {
      await nextTurn();
      const explained = await this.#program.explain(error, this.#supplied);
      return this.#endWithError(prompt, explained);
    } finally {
      prompt.isPrompted = false;
      if (prompt.hasStrayTurn === true) this.cancelPrompt();
    }
  }

  /** Adds a message to the running prompt. */
  async steer(text: string): Promise<Steered> {
    const { agent, context } = this.#program;
    const prompt = this.running;
    if (prompt === undefined) return "refused";
    this.#supplied.add(text);
    const cancel = (): void => {
      if (this.#latest === prompt) this.cancelPrompt();
    };
    const message = withoutMentions(text, expandsOf(context));
    return steerPrompt(agent, prompt, message, { transcript: context.transcript, cancel });
  }

  #startPrompt(sessionId: string, body: string): Prompted {
    const { context, usage } = this.#program;
    const { output, trace } = this.#settings;
    const updates = collectUpdates(context, () => (this.#hasWorked = true), output, trace);
    this.#latest = { sessionId, updates, isPrompted: true };
    this.#supplied = newSuppliedText();
    this.#supplied.add(body);
    usage.startPrompt(sessionId);
    return this.#latest;
  }

  /** Prompts start with the instructions until a turn completes. */
  #promptText(sessionId: string, body: string): string {
    const { context, instructions } = this.#program;
    const isInstructed = this.#memory.instructed === this.#instructionsDigest(sessionId);
    return withoutMentions(isInstructed ? body : instructions + body, expandsOf(context));
  }

  /** Storing this digest records that a turn with these instructions has completed in the session. */
  #instructionsDigest(sessionId: string): string {
    return createHash("sha256")
      .update(sessionId + this.#program.instructions)
      .digest("hex");
  }

  #request(sessionId: string, text: string): Promise<PromptResponse> {
    const { jsonSchema } = this.#settings;
    return this.#program.agent.request("session/prompt", {
      sessionId,
      prompt: [...this.#images.takeFor(sessionId), { type: "text", text }],
      ...(jsonSchema && { _meta: { [JSON_SCHEMA_KEY]: jsonSchema } }),
    });
  }

  #endWithResponse(prompt: Prompted, response: PromptResponse): Attempt {
    const { sessionId, modelStop } = prompt;
    const streamed = prompt.updates.finish();
    const text = modelStop?.text?.trim();
    const collected = text ? { ...streamed, text: fitAnswer(text), isTruncated: isTooLong(text) } : streamed;
    const tokens = this.#countTokens(sessionId, response, collected);
    const ending = endingOf(response, collected, this.#supplied);
    if ("message" in ending) return failed(this.#program.readable(ending), { ...collected, tokens });

    const stoppedEarly = ending.stoppedEarly ?? earlyStopOf(modelStop?.stopReason ?? "end_turn");
    prompt.isComplete = stoppedEarly === undefined;
    if (prompt.isComplete) this.#memory.instructed = this.#instructionsDigest(sessionId);
    const isNewConversation = this.#memory.answeredIn !== sessionId;
    this.#memory.answeredIn = sessionId;
    return { ended: "normally", ...collected, tokens, isNewConversation, stoppedEarly };
  }

  #endWithError(prompt: Prompted, error: Explained): Attempt {
    const collected = prompt.updates.finish();
    const tokens = this.#program.usage.endPrompt(prompt.sessionId, collected.tokens);
    return failed(error, { ...collected, tokens });
  }

  #countTokens(sessionId: string, response: PromptResponse, collected: Collected): number | undefined {
    const { context, usage } = this.#program;
    const own = tokensOf(response);
    const counts = context.command.preset === "acp" ? Usage.safeParse(at(response, "usage")).data : undefined;
    // A larger number is from the counts by model, which only the vendors' programs give, and for each turn.
    const reported =
      counts !== undefined && counts.totalTokens === own
        ? this.#total.tokensOf(sessionId, counts, response.stopReason === "end_turn")
        : (own ?? collected.tokens);
    const withThoughts = reported && reported + uncountedThoughts(context.command.preset, response);
    return usage.endPrompt(sessionId, withThoughts);
  }
}

function failed(error: Explained, { text, writtenAt, tokens }: Collected): Attempt {
  const stoppedEarly = earlyStopIn(error.message);
  if (stoppedEarly === undefined) return { ended: "with-error", tokens, ...error };
  return { ended: "normally", text, writtenAt, tokens, stoppedEarly };
}
