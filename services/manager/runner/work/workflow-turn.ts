/** A workflow's `turn` or `ask`. Its run can cancel it at any time, and it is then no longer among the open turns. */
import { isDeepStrictEqual } from "node:util";
import { isModelAgent } from "../context.ts";
import type { Usage } from "../../../../shared/agents/contract/usage.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { REQUEST_LIMITS } from "../../../../shared/requests/contract/requests.ts";
import type { Driver, TurnEnd } from "../drivers/driver.ts";
import { type PromptMessage, entriesOf } from "../prompts/message.ts";
import { writePrompt } from "../prompts/prompt-format.ts";
import { Heading } from "../prompts/prompts.ts";
import { readerOf } from "../prompts/turn-prompt.ts";
import type { Input } from "../store.ts";
import type { TurnContext } from "../turns/context.ts";
import { MessageWork } from "./message.ts";
import { markPrompted, removeMarks } from "./prompt-marks.ts";
import { isPerson } from "./replies.ts";
import type { AddedMessage, AwaitedResult, Conclusion, PeerRules, ToolUse, Work } from "./work.ts";
import type { Requester } from "../../../../shared/requests/contract/requester.ts";
import type { WorkflowTurn } from "../control/protocol.ts";

const HIDDEN_STOP = "it gave no final text, which this program also does after a refusal or at a token limit";
const NOT_REPEATED = "it was already prompted once, and may or may not have done the work";

export class WorkflowTurnWork extends MessageWork {
  readonly purpose: string | undefined;
  readonly #driver: Driver;
  /** It is kept, so that a call after a cancellation is refused, and does not count as the agent's own. */
  readonly #origin: Pick<WorkflowTurn, "requester" | "madeFor">;
  /** By a message's id: whether the agent has read it. */
  readonly #added = new Map<string, () => boolean>();

  constructor(context: TurnContext, key: string, input: Input, driver: Driver) {
    super(context, key, input);
    this.purpose = context.workflows.get(key)?.run;
    this.#driver = driver;
    this.#origin = context.workflows.get(key) ?? {};
  }

  override get requester(): Requester {
    return this.#origin.requester ?? super.requester;
  }

  /** A peer's reply repeats the schema of the `ask`. */
  override get message(): PromptMessage {
    const { schema, jsonSchema } = this.awaited ?? {};
    return { ...super.message, schema, jsonSchema };
  }

  override get details(): Work["details"] {
    const { workflows } = this.context;
    const files = [...super.details.files, ...workflows.filesOf(this.input.key)];
    return { files, madeFor: this.#origin.madeFor, trace: workflows.get(this.key) ?? {} };
  }

  override get needsPreparing(): boolean {
    return super.needsPreparing || this.#isOnce;
  }

  get #isOnce(): boolean {
    // A model agent's turn continues from its stored steps, and so repeats nothing.
    return this.context.workflows.get(this.key)?.once === true && !isModelAgent(this.context);
  }

  override async prepare(signal: AbortSignal, onUnneeded: () => void): Promise<string | undefined> {
    const problem = super.needsPreparing ? await super.prepare(signal, onUnneeded) : undefined;
    if (problem !== undefined || !this.#isOnce) return problem;
    return markPrompted(this.context.dir, this.key, this.input.key) ? undefined : NOT_REPEATED;
  }

  endTurn(): void {
    if (this.context.workflows.get(this.key) === undefined) removeMarks(this.context.dir, this.key);
  }

  get awaited(): AwaitedResult | undefined {
    const turn = this.context.workflows.get(this.key);
    if (turn === undefined) return undefined;
    const { schema, jsonSchema } = turn;
    const readAnswer = (text: string) => this.context.workflows.readAnswer(this.key, text, turn);
    return { schema, jsonSchema, needsAnswer: schema !== undefined, readAnswer };
  }

  get peers(): PeerRules | undefined {
    const { turnsWaitForPeers } = this.context.launch.persona;
    const turn = this.context.workflows.get(this.key);
    if (turn === undefined || turnsWaitForPeers === false) return undefined;
    return {
      parent: { key: this.key, from: turn.from, thread: this.input.thread },
      // Workflows also use plain messages to tell peers that never reply.
      waitsForMessages: turnsWaitForPeers === true,
      // A workflow's agent asks a person with `cotal_ask_user`, so its message to one only informs.
      isRequester: (address) => address === turn.from || isPerson(address),
      // The delivery service does not know a workflow's turn, so each child of one is the root of a tree.
      childOptions: ({ to, isMessage }, { thread }) => {
        const { children = [] } = this.context.parents.get(this.key) ?? {};
        if (children.length >= REQUEST_LIMITS.children) {
          const message = `at most ${REQUEST_LIMITS.children} requests can be made for one turn, and that limit is reached`;
          throw notExecuted(ErrorCode.FailedPrecondition, message, "answer with what you have");
        }
        // Messages to one peer share a conversation, but none must wait in its thread for an earlier one.
        const isPeerAsked = children.some((child) => child.reply === undefined && isDeepStrictEqual(child.to, to));
        return { thread: isMessage && !isPeerAsked ? `turn/${this.key}` : thread };
      },
    };
  }

  /**
   * Unlike a direct message (see `../turns/steering.ts`), this one is not stored and never gets a turn of its own, in which
   * the agent could edit files that the workflow is testing. The result says which ones the agent read, so that the
   * workflow can send the others itself. An `ask` takes none.
   */
  async addMessage({ id, from, text }: AddedMessage): Promise<boolean> {
    const { launch, transcript } = this.context;
    if (this.awaited?.needsAnswer !== false) return false;
    if (this.#added.has(id)) return true;
    if (this.#driver.steer === undefined || launch.persona.steer === false || !isPerson(from)) return false;
    const message = { kind: "message", from, text };
    const prompt = writePrompt([{ heading: Heading.Added, messages: [message] }], readerOf(this.context, this.#driver));
    const steered = await this.#driver.steer(prompt);
    if (typeof steered === "string") return false;
    this.#added.set(id, steered.wasHandled);
    for (const entry of entriesOf(message)) transcript.add("prompt", entry);
    return true;
  }

  count(usage: Usage, isTotal: boolean): void {
    this.context.workflows.count(this.key, usage, isTotal);
  }

  override conclude(tools: ToolUse, end: TurnEnd, waits: boolean): Conclusion {
    const { workflows, status, preset } = this.context;
    const close = (): void => {
      const handled = [...this.#added].flatMap(([id, wasHandled]) => (wasHandled() ? id : []));
      handled.forEach(() => status.count("steer"));
      workflows.markSteered(this.key, handled);
      if (waits) return;
      const hidden = preset.hidesEarlyStops === true && end.endedSilently === true ? HIDDEN_STOP : undefined;
      if (tools.outcome === undefined) workflows.settleWithText(this.key, end.text, end.stoppedEarly ?? hidden);
      else workflows.settle(this.key, tools.outcome);
    };
    return { send: () => Promise.resolve(), close };
  }

  giveUp(status: "failed" | "cancelled", note: string): void {
    this.context.workflows.settle(this.key, { status, note });
  }
}
