/**
 * Asks an endpoint's instances what became of one request.
 *
 * Invariants
 * 1. "No record" proves nothing by itself. A write counts as withdrawn only if every instance that could have received
 *    it has a complete record of that time, and has agreed to refuse it if it still arrives.
 * 2. Those instances are listed again after they have agreed, because one may have started meanwhile. One that starts
 *    later refuses the write by its revision (`known-revisions.ts`).
 * 3. A write to a built-in endpoint is never withdrawn, because daemons serve before they are registered.
 */
import { isCode } from "../../core/broker/errors.ts";
import { ErrorCode } from "../../core/contract/errors.ts";
import type { ListedEndpoint } from "../contract/registry.ts";
import { DESCRIBE, type Incarnation, Route, isCoreEndpoint } from "../contract/wire/grammar.ts";
import { INQUIRY_WAIT_MS, type Inquiry, InquiryAnswer } from "../contract/wire/inquiry.ts";
import { hasStopped } from "./registry.ts";
import type { TransportRequest, TransportResponse } from "./request.ts";

const ANSWER_MS = 1000;
/** While the broker picks the instance, inquiries continue until one instance has answered this often. */
const MAX_REPEATS = 4;
/** Allows for the difference between the clocks of two machines. */
const CLOCK_MARGIN_MS = 500;

export type InquiryDependencies = {
  readonly ask: (request: TransportRequest, deadlineMs: number) => Promise<TransportResponse>;
  readonly instancesOf: (endpoint: string) => Promise<ListedEndpoint[]>;
  /** Returns a number above that of every earlier attempt of the same caller and request id. */
  readonly nextAttempt: () => number;
};

export type LostRequest = Pick<Inquiry, "command" | "id" | "attempt" | "wait"> & {
  readonly endpoint: string;
  /** The time since the request was sent, or more. `Infinity` keeps it from being withdrawn. */
  readonly ageMs: () => number;
};

export type Finding =
  | { readonly kind: "replied"; readonly response: TransportResponse }
  /** A `withdrawn` write has not run and never will. A `repeatable` command may have run. Both can be sent again. */
  | { readonly kind: "withdrawn" | "repeatable" }
  /** Asking again can help if the result is `running` or `undecided`, but not if it is `unknown`. */
  | { readonly kind: "running" | "undecided" | "unknown" };

type Answer = (InquiryAnswer | { readonly state: "unsupported" }) & { readonly by: Incarnation };
/** By instance id. */
type Answers = Map<string, Answer>;

export class RequestSearch {
  readonly #deps: InquiryDependencies;
  readonly #request: LostRequest;
  /** A credential without the `extra` rows, and one for a built-in endpoint, must leave the choice of the instance to the broker. */
  #mayAddress: boolean;
  #isDenied = false;
  /** The instance that has reported the handler as running. */
  #runningAt: string | undefined;

  constructor(deps: InquiryDependencies, request: LostRequest) {
    this.#deps = deps;
    this.#request = request;
    this.#mayAddress = !isCoreEndpoint(request.endpoint);
  }

  /** Makes one round of inquiries. Never rejects. */
  async next(): Promise<Finding> {
    const answers: Answers = new Map();
    if (this.#runningAt !== undefined) await this.#askEach(answers, [this.#runningAt]);
    if (answers.size === 0) await this.#askAny(answers);
    if (this.#isDenied) return { kind: "unknown" };
    const found = recordIn(answers);
    if (found !== undefined) return found;

    const instances = await this.#possibleReceivers();
    await this.#askEach(answers, instances ?? []);
    return recordIn(answers) ?? this.#withoutRecord(answers, instances);
  }

  async #withoutRecord(answers: Answers, instances: readonly string[] | undefined): Promise<Finding> {
    const all = [...answers.values()];
    const isRead = all.some(({ state }) => state === "repeatable");
    if (isRead && isCoreEndpoint(this.#request.endpoint)) return { kind: "repeatable" };
    // This applies to a read too: one that has blocked its instance would otherwise block the others in turn.
    if (all.length === 0 || !instances?.every((id) => answers.has(id))) return { kind: "undecided" };
    if (isRead && all.every(({ state }) => state !== "unsupported")) return { kind: "repeatable" };
    if (!all.every((answer) => this.#coversRequest(answer))) return { kind: "unknown" };
    return this.#withdraw([...answers.keys()]);
  }

  async #withdraw(instances: readonly string[]): Promise<Finding> {
    const answers: Answers = new Map();
    await this.#askEach(answers, instances, this.#deps.nextAttempt());
    const found = recordIn(answers);
    if (found !== undefined) return found;
    const refuses = (id: string): boolean => {
      const answer = answers.get(id);
      return answer?.state === "no-record" && answer.refuses && this.#coversRequest(answer);
    };
    const isWithdrawn = instances.every(refuses) && (await this.#possibleReceivers())?.every(refuses) === true;
    return { kind: isWithdrawn ? "withdrawn" : "undecided" };
  }

  #coversRequest(answer: Answer): boolean {
    return answer.state === "no-record" && answer.coversMs > this.#request.ageMs() + CLOCK_MARGIN_MS;
  }

  /** The instances that had not stopped when the request was sent, or `undefined` if that cannot be established. */
  async #possibleReceivers(): Promise<string[] | undefined> {
    const { endpoint, ageMs } = this.#request;
    if (isCoreEndpoint(endpoint)) return undefined;
    const instances = await this.#deps.instancesOf(endpoint).catch(() => []);
    if (instances.length === 0 || instances.some(({ stateAgeMs }) => stateAgeMs === undefined)) return undefined;
    const hadStopped = (entry: ListedEndpoint): boolean =>
      hasStopped(entry) && (entry.stateAgeMs ?? 0) > ageMs() + CLOCK_MARGIN_MS;
    return instances.filter((entry) => !hadStopped(entry)).map(({ instanceId }) => instanceId);
  }

  async #askEach(answers: Answers, instances: readonly string[], refuseBelow?: number): Promise<void> {
    const unasked = instances.filter((id) => !answers.has(id));
    if (this.#mayAddress) await Promise.all(unasked.map((id) => this.#ask(answers, id, refuseBelow)));
    if (!this.#mayAddress && unasked.length > 0) await this.#askAny(answers, refuseBelow);
  }

  async #askAny(answers: Answers, refuseBelow?: number): Promise<void> {
    const counts = new Map<string, number>();
    for (let count = 0; count < MAX_REPEATS;) {
      const answer = await this.#ask(answers, undefined, refuseBelow);
      if (answer === undefined || recordIn(answers) !== undefined) return;
      count = (counts.get(answer.by.instanceId) ?? 0) + 1;
      counts.set(answer.by.instanceId, count);
    }
  }

  async #ask(answers: Answers, instanceId: string | undefined, refuseBelow?: number): Promise<Answer | undefined> {
    const { endpoint, command, id, attempt, wait } = this.#request;
    const to = instanceId === undefined ? { route: Route.One } : { route: Route.Inst, instanceId };
    const inquiry = { command, id, attempt, wait, refuseBelow };
    const request = { address: { ...to, endpoint, command: DESCRIBE }, args: undefined, inquiry };
    try {
      const { by, reply } = await this.#deps.ask(request, wait ? ANSWER_MS + INQUIRY_WAIT_MS : ANSWER_MS);
      if (!reply.ok) return undefined;
      // An instance that does not support inquiries sends its descriptor.
      const answer: Answer = { ...(InquiryAnswer.safeParse(reply.data).data ?? { state: "unsupported" }), by };
      if (answer.state === "running") this.#runningAt = by.instanceId;
      answers.set(by.instanceId, answer);
      return answer;
    } catch (error) {
      if (!isCode(error, ErrorCode.PermissionDenied)) return undefined;
      if (instanceId === undefined) this.#isDenied = true;
      else this.#mayAddress = false;
      return undefined;
    }
  }
}

function recordIn(answers: Answers): Finding | undefined {
  for (const answer of answers.values()) {
    if (answer.state === "replied") return { kind: "replied", response: { by: answer.by, reply: answer.reply } };
    if (answer.state === "running") return { kind: "running" };
  }
  return undefined;
}
