/** A host with scripted answers, a journal in memory, and a clock that jumps to the next answer when the run waits. */
import { chosen, listChoices } from "../../../checkpoints/contract/choices.ts";
import type { Json } from "../../../core/contract/canonical.ts";
import { isObject } from "../../../core/contract/json.ts";
import { answerMismatch } from "../../../requests/contract/answer-check.ts";
import { type Completion, answerFormOf, childErrorFields, failure, schemaMismatch } from "../engine/outcomes.ts";
import { awaitsTurn } from "../engine/replies.ts";
import type { StepTable } from "../library/step-table.ts";
import { nextMacrotask } from "../runtime/eventual.ts";
import type {
  EffectInputs,
  EffectOutcome,
  EffectRequest,
  Execution,
  Host,
  JournalEntry,
  JsonRecord,
  RunResult,
  StepError,
  Thrown,
} from "../types.ts";
import { type Answer, type Script, labelFor, placeholder } from "./script.ts";

type Timed = Completion & { readonly endedAt: number };
type Timer = { readonly outcome: Timed; readonly fire: (outcome: Timed) => void };
/** What a spawned agent may still use: its remaining turns, and the time from which none may start. */
type Permits = { turns: number; readonly until: number };

export class Simulator implements Host {
  readonly journal: JournalEntry[] = [];
  /** How often each entry of the script has been used. */
  readonly uses: Map<string, number>;
  /** The first effect that had no answer. */
  unscripted: EffectRequest | undefined;
  time: number;
  runId = "simulation";
  parent: Simulator | undefined;
  readonly #steps: StepTable;
  readonly #script: Script;
  readonly #usePlaceholders: boolean;
  /** Outcomes by request id, so that a resumed effect gets the same one. */
  readonly #outcomes = new Map<string, Timed>();
  readonly #timers = new Map<string, Timer>();
  readonly #agents = new Map<string, Permits>();
  readonly #despawned = new Set<string>();
  readonly #signals = new Map<string, JsonRecord[]>();
  /** The `receive` steps whose signal has not been sent. */
  readonly #receivers = new Set<EffectRequest<"receive">>();

  constructor(
    steps: StepTable,
    script: Script,
    startedAt: number,
    usePlaceholders = false,
    uses = new Map<string, number>(),
  ) {
    this.uses = uses;
    this.#steps = steps;
    this.#script = script;
    this.time = startedAt;
    this.#usePlaceholders = usePlaceholders;
  }

  now(): number {
    return this.time;
  }

  append(entry: JournalEntry): Promise<void> {
    this.journal.push(entry);
    return Promise.resolve();
  }

  perform(request: EffectRequest): Promise<EffectOutcome> {
    const isUnscripted = request.kind === "receive" && labelFor(this.#script, request) === undefined;
    const outcome =
      this.#outcomes.get(request.requestId) ?? (isUnscripted ? this.#receive(request) : this.#decide(request));
    if (outcome === undefined) {
      this.unscripted ??= request;
      return Promise.resolve({ status: "refused", reason: "the script has no answer" });
    }
    this.#outcomes.set(request.requestId, outcome);
    return new Promise((fire) => this.#timers.set(request.requestId, { outcome, fire }));
  }

  cancel({ requestId }: EffectRequest): Promise<EffectOutcome | undefined> {
    this.#timers.delete(requestId);
    const outcome = this.#outcomes.get(requestId);
    return Promise.resolve(outcome && outcome.endedAt <= this.time ? outcome : undefined);
  }

  /** Advances the clock until the execution ends. */
  async drive(execution: Execution): Promise<RunResult> {
    let result: RunResult | undefined;
    void execution.result.then((ended) => (result = ended));
    while (result === undefined) {
      await nextMacrotask();
      if (execution.waiting()) this.#fireNextTimers();
    }
    this.#timers.clear();
    return result;
  }

  #fireNextTimers(): void {
    let next = Infinity;
    for (const { outcome } of this.#timers.values()) next = Math.min(next, outcome.endedAt);
    if (next !== Infinity) this.time = Math.max(this.time, next);
    for (const [id, { outcome, fire }] of this.#timers) {
      if (outcome.endedAt > next) continue;
      this.#timers.delete(id);
      fire(next === Infinity ? { ...outcome, endedAt: this.time } : outcome);
    }
  }

  #decide(request: EffectRequest): Timed | undefined {
    const { startedAt, dueAt = Infinity } = request;
    if (awaitsTurn(request) && dueAt === Infinity)
      return { ...failure("L6001", "the agent finishes no turn, so this wait would never end"), endedAt: dueAt };
    if (request.kind === "sleep" || awaitsTurn(request)) return { status: "ok", result: null, endedAt: dueAt };
    if ((request.kind === "turn" || request.kind === "ask") && this.#despawned.has(request.input.agent))
      return { ...failure("L4002", `${request.input.agent} has ended: despawned`), endedAt: startedAt };
    if (!this.#usePermit(request)) return { ...failure("L4001"), endedAt: startedAt };
    const answer = this.#nextAnswer(request);
    if (answer === undefined) return undefined;
    const endedAt = startedAt + (answer.after ?? 0);
    // An agent or a person cannot answer in no time.
    const isTooShort = dueAt === startedAt && request.kind !== "wait";
    if (endedAt > dueAt || isTooShort) return { ...timedOut(this.#steps, request, dueAt), endedAt: dueAt };
    if (answer.error) return { status: "failed", error: errorOf(request, answer.error), endedAt };
    const { result = placeholder(this.#steps, request) ?? null } = answer;
    const mismatch = request.kind === "checkpoint" ? refusalOf(request, result) : requestMismatch(request, result);
    if (mismatch)
      return { ...failure("L6001", `the scripted answer to ${request.name} is invalid: ${mismatch}`), endedAt };
    return { status: "ok", result: this.#resultOf(request, result, endedAt), endedAt };
  }

  #receive(request: EffectRequest<"receive">): Timed {
    const result = this.#signals.get(request.input.topic)?.[request.input.index];
    if (result !== undefined) return { status: "ok", result, endedAt: this.time };
    this.#receivers.add(request);
    return { ...failure("L6001", `nothing sends the signal that ${request.name} waits for`), endedAt: Infinity };
  }

  /** Stores a signal, wakes the steps that wait for it, and returns its index. */
  signal(topic: string, value: Json, from: string): number {
    const signals = this.#signals.get(topic) ?? [];
    this.#signals.set(topic, signals);
    const index = signals.push({ value, from }) - 1;
    for (const request of this.#receivers) {
      if (request.input.topic !== topic || request.input.index !== index) continue;
      this.#receivers.delete(request);
      const [timer, outcome] = [this.#timers.get(request.requestId), this.#receive(request)];
      this.#outcomes.set(request.requestId, outcome);
      if (timer !== undefined) this.#timers.set(request.requestId, { ...timer, outcome });
    }
    return index;
  }

  #send({ topic, value, to }: EffectInputs["signal"]): Json {
    return { index: (to === "parent" ? this.parent : this)?.signal(topic, value, this.runId) ?? 0, value };
  }

  #usePermit(request: EffectRequest): boolean {
    const permits =
      request.kind === "turn" || request.kind === "ask" ? this.#agents.get(request.input.agent) : undefined;
    if (permits === undefined) return true;
    permits.turns -= 1;
    return permits.turns >= 0 && request.startedAt < permits.until;
  }

  /** The last answer of a list repeats. */
  #nextAnswer(request: EffectRequest): Answer | undefined {
    const label = labelFor(this.#script, request);
    const answers = label === undefined ? undefined : this.#script.get(label);
    if (label !== undefined && answers !== undefined) {
      const used = this.uses.get(label) ?? 0;
      this.uses.set(label, used + 1);
      return answers[Math.min(used, answers.length - 1)];
    }
    // `dryRun` has simulated the child run, and recorded its outcome as the answer.
    if (request.kind === "child" && request.external !== undefined)
      return (request.external as Answer | null) ?? undefined;
    // An empty answer succeeds at once. Effects that have no placeholder, such as `spawn`, need no scripted answer.
    const needsNoAnswer =
      placeholder(this.#steps, request) === undefined || this.#steps.simulated.needsNoAnswer(request);
    return this.#usePlaceholders || needsNoAnswer ? {} : undefined;
  }

  /** Completes a scripted answer with the fields that a real host adds. */
  #resultOf(request: EffectRequest, answer: Json, at: number): Json {
    switch (request.kind) {
      case "spawn":
        return this.#spawn(request.input, at);
      case "participant":
        return { agent: "you", persona: "participant", kind: "participant" };
      case "turn":
        return { status: "done", ...(isObject(answer) ? answer : { note: answer }), at };
      case "checkpoint": {
        const picked = request.input.choices && chosen(request.input.choices, answer);
        const note = picked?.note === undefined ? {} : { note: picked.note };
        return { status: "resolved", value: picked ?? answer, by: "simulation", at, ...note };
      }
      case "wait":
        return isObject(answer) ? { ...answer, at } : answer;
      case "conclave":
        return { channel: request.input.channel ?? `conclave.${request.name}` };
      case "signal":
        return this.#send(request.input);
      case "post":
        return { id: request.requestId };
      case "request":
        return requestResult(request, answer);
      case "despawn":
        this.#despawned.add(request.input.agent);
        return null;
      default:
        return this.#steps.added.has(request.kind) && isObject(answer)
          ? this.#steps.simulated.complete(request, answer)
          : answer;
    }
  }

  #spawn({ persona, worktree, role, permits }: EffectInputs["spawn"], at: number): Json {
    const agent = `${persona}-${this.#agents.size + 1}`;
    this.#agents.set(agent, { turns: permits?.turns ?? Infinity, until: at + (permits?.wallClock ?? Infinity) });
    return { agent, persona, ...(worktree && { worktree }), ...(role && { role }) };
  }
}

/** A child's own error reaches its parent as L4103. */
function errorOf({ kind, requestId }: EffectRequest, error: StepError): StepError {
  if (kind !== "child" || error.kind !== "handler-fault") return error;
  return childFailure(`simulation-${requestId}`, error, { value: error, incomplete: false });
}

export const childFailure = (
  run: string,
  { code, message }: Pick<StepError, "code" | "message">,
  thrown?: Thrown,
): StepError => ({
  ...failure("L4103", `the child run ${run} failed: ${message}`, "failed").error,
  ...childErrorFields(run, code, thrown),
});

/** Returns why a real checkpoint would refuse the answer, if it would. A denial fits every schema. */
function refusalOf(request: EffectRequest<"checkpoint">, answer: Json): string | undefined {
  const { choices } = request.input;
  if (choices && chosen(choices, answer) === undefined) return `choice must be one of ${listChoices(choices)}`;
  const { schema, jsonSchema } = answerFormOf(request);
  const { approved = true, note: _note, ...others } = isObject(answer) ? answer : {};
  if (approved === false && Object.keys(others).length === 0) return undefined;
  if (jsonSchema !== undefined) return answerMismatch(answer, { jsonSchema });
  if (typeof approved !== "boolean" && schema?.["approved"] === undefined) return "approved must be true or false";
  return schema && schemaMismatch(schema, answer);
}

function timedOut(steps: StepTable, { kind, name }: EffectRequest, at: number): Completion {
  if (kind === "wait") return { status: "ok", result: null };
  if (kind === "checkpoint") return { status: "ok", result: { status: "expired", at } };
  const result = steps.added.get(kind)?.resultAfterTimeout;
  if (result !== undefined) return { status: "ok", result };
  const message = `the step ${name} missed its deadline`;
  return kind === "call"
    ? { status: "failed", error: { code: "L4000", kind: "deadline-exceeded", message } }
    : failure("L4003", message);
}

/** A script gives the answer's text, or those fields of the result that matter to it. */
/** The delivery service would not report such an answer. */
function requestMismatch(request: EffectRequest, answer: Json): string | undefined {
  if (request.kind !== "request" || request.input.jsonSchema === undefined) return undefined;
  const { state = "answered", value } = isObject(answer) ? answer : {};
  return state === "answered" ? answerMismatch(value, request.input) : undefined;
}

function requestResult({ requestId: id, input }: EffectRequest<"request">, answer: Json): Json {
  const defaults = { id, state: "answered", thread: input.thread ?? id, agent: "simulation", text: "", value: null };
  const usage = { requests: 1, tokens: 0, costs: [], unreported: { tokens: 0, cost: 0 } };
  return { ...defaults, files: [], conversationLost: false, usage, ...(isObject(answer) ? answer : { text: answer }) };
}
