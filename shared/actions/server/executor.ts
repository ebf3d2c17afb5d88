/**
 * Runs an endpoint's journal commands on one instance (§13.4).
 *
 * The provisioner stores its decision on each submission, an acceptance or a rejection, in the facts stream (`epf`).
 * All instances share a consumer of these decisions. An instance keeps each acceptance unacknowledged, with
 * heartbeats, until the work has a result. If the instance dies, the broker delivers the acceptance to another.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { mapConcurrent } from "../../core/async/map-concurrent.ts";
import { pollInterval } from "../../core/async/timings.ts";
import { waitAtMost } from "../../core/async/wait.ts";
import { AckBody, jsApi, nakBody, parseAck } from "../../core/contract/broker-subjects.ts";
import { type CotalError, badRequest } from "../../core/contract/errors.ts";
import { parseJson } from "../../core/contract/json.ts";
import { spaceNames } from "../../core/contract/names.ts";
import type { Contract } from "../../endpoints/contract/schema/contract.ts";
import { GOAL_LEASE_MS, workKey } from "../contract/executor.ts";
import { type AcceptanceFact, DecisionFact, EFFECTS_ROUTE } from "../contract/facts.ts";
import { effectsDurable, executorSubjects, parseDecisionSubject } from "../contract/subjects.ts";
import { type ServedCommand, servedCommands } from "../../endpoints/server/command-table.ts";
import type { HandlerTable } from "../../endpoints/server/handlers.ts";
import { Attempt, type AttemptDeps } from "./attempt.ts";
import { createLink } from "./link.ts";
import { type Puller, startPulling } from "./pull.ts";

export type ExecutorOptions = Omit<AttemptDeps, "link" | "isStopping" | "onRefused" | "onChange"> & {
  readonly contract: Contract;
  readonly handlers: HandlerTable;
  /** Maximum goals that run at once. Waiting goals do not count. Default: 256. */
  readonly maxGoals?: number | undefined;
  readonly onFault: (error: CotalError) => void;
};

const DEFAULT_MAX_GOALS = 256;
const HEARTBEAT_MS = GOAL_LEASE_MS / 3;
/** How soon a goal notices a lost cancellation signal, a retired target or a revoked capability. */
const CHECK_MS = pollInterval(10_000);
const CHECK_CONCURRENCY = 16;
/** At shutdown, handlers get this long to finish, and as long again to react to their signal. */
const GRACE_MS = 1000;
/** How long work that needs a newer instance waits before it is offered again. */
const REOFFER_DELAY_MS = 1000;

/** Returns `undefined` if the contract has no journal commands. */
export function createExecutor(options: ExecutorOptions): GoalExecutor | undefined {
  const hasWork = [...options.contract.commands.values()].some(({ document }) => document.class === "journal");
  return hasWork ? new GoalExecutor(options) : undefined;
}

export class GoalExecutor {
  readonly #deps: AttemptDeps;
  readonly #commands: ReadonlyMap<string, ServedCommand>;
  readonly #maxGoals: number;
  readonly #attempts = new Map<string, Attempt>();
  /** The attempts that count against `maxGoals`. */
  readonly #active = new Set<Attempt>();
  #timers: NodeJS.Timeout[] | undefined;
  #puller: Puller | undefined;
  #opening: Promise<boolean> | undefined;
  #checking: Promise<unknown> | undefined;
  #stopping: Promise<void> | undefined;

  constructor({ contract, handlers, maxGoals = DEFAULT_MAX_GOALS, onFault, ...options }: ExecutorOptions) {
    if (!Number.isInteger(maxGoals) || maxGoals < 1) throw badRequest("maxGoals must be a positive integer");
    this.#commands = servedCommands(contract, handlers, options.checkTarget !== undefined);
    this.#maxGoals = maxGoals;
    this.#deps = {
      ...options,
      link: createLink(options.space, options, onFault),
      isStopping: () => this.#stopping !== undefined,
      onRefused: () => void this.#open(),
      onChange: (attempt) => this.#track(attempt),
    };
  }

  /** Starts taking work on this connection. Running goals move to it, and the previous one can then be closed. */
  async attach(nc: NatsConnection): Promise<void> {
    const { space, endpoint, link } = this.#deps;
    if (this.#stopping !== undefined || nc.isClosed() || nc.isDraining()) return;
    link.use(nc);
    // The provisioner sends a `workKey` here. Echoing it confirms that this process is running that work.
    const { signal } = executorSubjects(space, this.#deps);
    nc.subscribe(signal, {
      callback: (error, message) => {
        if (error !== null || message.subject !== signal) return;
        const attempt = this.#attempts.get(message.string());
        if (!nc.isDraining()) message.respond(attempt === undefined ? "" : message.data);
        void attempt?.check();
      },
    });
    this.#timers ??= [
      setInterval(() => this.#heartbeat(), HEARTBEAT_MS),
      setInterval(() => this.#checkAll(), CHECK_MS),
    ];
    if (this.#puller === undefined && !(await this.#open())) return;
    if (this.#stopping !== undefined || nc.isClosed() || nc.isDraining()) return;
    if (![...this.#commands.values()].some(runsOnInstances)) return;
    const previous = this.#puller;
    this.#puller = startPulling({
      nc,
      subject: jsApi.next(spaceNames(space).epf, effectsDurable(endpoint)),
      capacity: () => this.#maxGoals - this.#active.size,
      onMessage: (message) => this.#receive(message),
      onFailure: () => void this.#open(),
    });
    await previous?.stop();
  }

  /** Takes no more work, and hands unfinished goals to other instances. */
  stop(): Promise<void> {
    return (this.#stopping ??= this.#shutDown());
  }

  async #shutDown(): Promise<void> {
    const finishing = Promise.all([...this.#active].map(({ settled }) => settled));
    await Promise.all([this.#puller?.stop(), waitAtMost(finishing, GRACE_MS)]);
    for (const timer of this.#timers ?? []) clearInterval(timer);
    const unfinished = [...this.#attempts.values()];
    await Promise.all(unfinished.map((attempt) => attempt.release(waitAtMost(attempt.settled, GRACE_MS))));
    this.#deps.link.close();
  }

  /** Has the provisioner create the endpoint's consumers. Returns false if this process may no longer run goals. */
  #open(): Promise<boolean> {
    return (this.#opening ??= this.#deps.link.ask({ op: "open" }).then(({ next }) => {
      this.#opening = undefined;
      // A superseded process must not keep taking deliveries from its successor.
      if (next !== "run") void this.#puller?.stop();
      return next === "run";
    }));
  }

  #receive({ subject, data, reply: ackSubject = "" }: Msg): void {
    const { endpoint, link } = this.#deps;
    const ref = parseDecisionSubject(subject);
    const deliveryCount = parseAck(ackSubject)?.deliveryCount;
    if (ref?.endpoint !== endpoint || deliveryCount === undefined) return;
    const fact = DecisionFact.safeParse(parseJson(data)).data;
    // A newer version may have written the fact, so leave it for another instance.
    if (fact === undefined) return link.ack(ackSubject, nakBody(REOFFER_DELAY_MS));
    // Nothing to run here: the submission was rejected, or was routed to a work pool.
    if (fact.decision === "rejected" || fact.route !== EFFECTS_ROUTE) return link.ack(ackSubject, AckBody.Ack);
    const work = { owner: ref.owner, actor: ref.actor, uid: ref.uid, id: ref.id, sourceSeq: fact.sourceSeq };
    if (this.#attempts.has(workKey(work))) return;
    if (this.#stopping !== undefined || this.#active.size >= this.#maxGoals) return link.ack(ackSubject, nakBody(0));
    const command = this.#commands.get(fact.request.op.command);
    if (command === undefined || !canRun(command, fact)) return link.ack(ackSubject, nakBody(REOFFER_DELAY_MS));
    const attempt = new Attempt(this.#deps, { work, fact, command, ackSubject, deliveryCount });
    this.#attempts.set(workKey(work), attempt);
    this.#active.add(attempt);
  }

  #track(attempt: Attempt): void {
    if (attempt.state === "running") this.#active.add(attempt);
    else this.#active.delete(attempt);
    if (attempt.state === "ended") this.#attempts.delete(workKey(attempt.delivery.work));
    this.#puller?.fill();
  }

  #heartbeat(): void {
    for (const { delivery } of this.#attempts.values()) this.#deps.link.ack(delivery.ackSubject, AckBody.Progress);
  }

  #checkAll(): void {
    if (this.#checking !== undefined) return;
    this.#checking = mapConcurrent([...this.#attempts.values()], CHECK_CONCURRENCY, (attempt) =>
      attempt.check(),
    ).finally(() => (this.#checking = undefined));
  }
}

const runsOnInstances = ({ compiled: { document } }: ServedCommand): boolean =>
  document.class === "journal" && document.pool === undefined;

/** During a rolling upgrade, work may have been accepted under another revision of the contract. */
function canRun(command: ServedCommand, { contractDigests, request }: AcceptanceFact): boolean {
  if (!runsOnInstances(command)) return false;
  const { compiled, contract } = command;
  if (contractDigests.input === contract.inputDigest) return true;
  // As in `parseIncoming`, missing arguments can stand for any empty value.
  const candidates = request.args === undefined || request.args === null ? [null, undefined, {}] : [request.args];
  try {
    return candidates.some((args) => compiled.declaration.input?.safeParse(args).success);
  } catch {
    // The schema has an asynchronous refinement. The attempt runs it, and fails the goal if the arguments are invalid.
    return true;
  }
}
