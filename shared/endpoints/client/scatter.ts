/**
 * Scatter: sends one request to every instance of an endpoint and reports the result for each (§13.5).
 *
 * Invariants
 * 1. The expected set is fixed before sending: every live registered instance, as `(instanceId, registrationRevision,
 *    epoch)`. An empty or unreadable registry is `failed-precondition`, never an empty success.
 * 2. Only the first reply from an expected incarnation counts. Others are reported as `duplicate` (a repeat), `churn`
 *    (another epoch), `unexpected` (another instance) or `late` (after the deadline).
 * 3. The scatter ends when all have replied, or at the deadline. An instance that did not reply is `churn` if its
 *    registration or epoch changed, and otherwise `missing`.
 */
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../core/contract/errors.ts";
import { type AwaitedCall, readAnswer } from "../contract/wire/answer.ts";
import { replyError } from "../contract/wire/envelope.ts";
import { type Incarnation, parseReplySubject } from "../contract/wire/grammar.ts";
import type { RequestTransport } from "./transport.ts";
import type { TransportRequest } from "./request.ts";
import { isLive } from "./registry.ts";
import type { ListedEndpoint } from "../contract/registry.ts";

/** An instance that was registered and live when the scatter started. */
export type Expected = Incarnation & { readonly registrationRevision: number };

/** One instance's reply: its data or its error. */
export type InstanceAnswer = Incarnation &
  ({ readonly ok: true; readonly data: unknown } | { readonly ok: false; readonly error: CotalError });

/** The result of `scatter`. */
export type Scattered = {
  readonly expected: readonly Expected[];
  /** The first reply from each expected instance, in arrival order. */
  readonly answers: readonly InstanceAnswer[];
  /** True if every expected instance replied before the deadline. */
  readonly complete: boolean;
  /** Instances that did not reply and are not in `churn`. */
  readonly missing: readonly Expected[];
  /** Instances that restarted or registered again instead of replying. */
  readonly churn: readonly Expected[];
  /** Replies that arrived after the deadline. */
  readonly late: readonly InstanceAnswer[];
  /** Further replies from instances that had already replied. */
  readonly duplicate: readonly InstanceAnswer[];
  /** Replies from instances that are not in `expected`. */
  readonly unexpected: readonly InstanceAnswer[];
  /** True if the broker reported that no instance received the request. */
  readonly nobody: boolean;
};

/** Takes a snapshot of the live instances. Throws if there are none. */
export function snapshotInstances(endpoint: string, entries: readonly ListedEndpoint[]): Expected[] {
  const expected = entries
    .filter(isLive)
    .map(({ instanceId, registrationRevision, epoch }) => ({ instanceId, registrationRevision, epoch }));
  if (expected.length > 0) return expected;
  throw new CotalError(ErrorCode.FailedPrecondition, `no running instance of ${endpoint} is registered`, {
    outcome: Outcome.NotExecuted,
    next: "start an instance; cotal endpoints lists the registered ones",
  });
}

/** Reports a failed registry read as `failed-precondition`. */
export async function requireRegistry(endpoint: string, read: Promise<ListedEndpoint[]>): Promise<ListedEndpoint[]> {
  try {
    return await read;
  } catch (thrown) {
    throw new CotalError(ErrorCode.FailedPrecondition, `cannot read the instances of ${endpoint} from the registry`, {
      outcome: Outcome.NotExecuted,
      next: "the command was not sent; run cotal doctor to check the delivery service",
      cause: toCotalError(thrown),
    });
  }
}

export type ScatterRequest = {
  readonly transport: RequestTransport;
  readonly request: TransportRequest;
  readonly expected: readonly Expected[];
  readonly deadlineMs: number;
  /** How long to collect late replies if some are outstanding. */
  readonly graceMs: number;
  /** Reads the registry again, to classify instances that did not reply. */
  readonly registry: () => Promise<readonly ListedEndpoint[]>;
  /** Validates reply data and returns the error, if any. */
  readonly check: (data: unknown) => CotalError | undefined;
};

export async function scatter(options: ScatterRequest): Promise<Scattered> {
  const { expected, deadlineMs, graceMs } = options;
  const collector = createCollector(expected);
  const { nobody, stop } = await gather(options, collector, deadlineMs);
  try {
    const outstanding = collector.unanswered();
    if (outstanding.length === 0 || nobody)
      return collector.result(nobody, await changedInstances(options, outstanding));
    collector.end();
    const [changed] = await Promise.all([changedInstances(options, outstanding), pause(graceMs)]);
    return collector.result(nobody, changed);
  } finally {
    stop();
  }
}

/** Publishes, and resolves when all have replied or at the deadline. Keeps collecting until `stop` is called. */
function gather({ transport, request, check }: ScatterRequest, collector: Collector, deadlineMs: number) {
  return new Promise<{ readonly nobody: boolean; readonly stop: () => void }>((resolve, reject) => {
    const gathered = transport.gather(request, deadlineMs, {
      onReply: (subject, bytes) => {
        const answer = read(gathered.awaited, subject, bytes, check);
        if (answer !== undefined) collector.take(answer);
        if (collector.unanswered().length === 0) done(false);
      },
      onEnd: (error) => {
        if (error.code === ErrorCode.Unavailable && error.outcome === Outcome.NotExecuted) return done(true);
        clearTimeout(timer);
        gathered.stop();
        reject(error);
      },
    });
    const done = (nobody: boolean): void => {
      clearTimeout(timer);
      resolve({ nobody, stop: gathered.stop });
    };
    const timer = setTimeout(() => done(false), deadlineMs);
  });
}

/** The instance is identified by the subject, so even a malformed reply is attributed to it. */
function read(
  request: AwaitedCall,
  subject: string,
  bytes: Uint8Array,
  check: ScatterRequest["check"],
): InstanceAnswer | undefined {
  const by = parseReplySubject(subject);
  if (by === undefined || by.endpoint !== request.endpoint || by.space !== request.space) return undefined;
  const incarnation = { instanceId: by.instanceId, epoch: by.epoch };
  const answer = readAnswer(request, subject, bytes);
  if (!answer.ok) return { ...incarnation, ok: false, error: answer.error };
  const { reply } = answer;
  if (!reply.ok) return { ...incarnation, ok: false, error: replyError(reply) };
  const error = check(reply.data);
  return error === undefined ? { ...incarnation, ok: true, data: reply.data } : { ...incarnation, ok: false, error };
}

type Collector = ReturnType<typeof createCollector>;

function createCollector(expected: readonly Expected[]) {
  const expectedById = new Map(expected.map((instance) => [instance.instanceId, instance]));
  const answers = new Map<string, InstanceAnswer>();
  const churned = new Set<string>();
  const late: InstanceAnswer[] = [];
  const duplicate: InstanceAnswer[] = [];
  const unexpected: InstanceAnswer[] = [];
  let isPastDeadline = false;
  return {
    take: (answer: InstanceAnswer): void => {
      const instance = expectedById.get(answer.instanceId);
      if (instance === undefined) unexpected.push(answer);
      else if (instance.epoch !== answer.epoch) churned.add(instance.instanceId);
      else if (answers.has(instance.instanceId) || late.some(({ instanceId }) => instanceId === instance.instanceId)) {
        duplicate.push(answer);
      } else if (isPastDeadline) late.push(answer);
      else answers.set(instance.instanceId, answer);
    },
    unanswered: (): Expected[] => expected.filter(({ instanceId }) => !answers.has(instanceId)),
    /** Marks the deadline. Further replies are late. */
    end: (): void => {
      isPastDeadline = true;
    },
    result: (nobody: boolean, changed: ReadonlySet<string>): Scattered => {
      const outstanding = expected.filter(({ instanceId }) => !answers.has(instanceId));
      const isChurn = ({ instanceId }: Expected) => churned.has(instanceId) || changed.has(instanceId);
      const isLate = (instance: Expected) => late.some(({ instanceId }) => instanceId === instance.instanceId);
      return {
        expected,
        answers: [...answers.values()],
        complete: outstanding.length === 0,
        churn: outstanding.filter(isChurn),
        missing: outstanding.filter((instance) => !isChurn(instance) && !isLate(instance)),
        late,
        duplicate,
        unexpected,
        nobody,
      };
    },
  };
}

/** Returns the instances whose registration or epoch changed. Assumes no change if the registry cannot be read. */
async function changedInstances(
  { registry }: ScatterRequest,
  outstanding: readonly Expected[],
): Promise<ReadonlySet<string>> {
  if (outstanding.length === 0) return new Set();
  const current = await registry().catch(() => undefined);
  if (current === undefined) return new Set();
  const entries = new Map(current.map((entry) => [entry.instanceId, entry]));
  return new Set(
    outstanding
      .filter(({ instanceId, registrationRevision, epoch }) => {
        const entry = entries.get(instanceId);
        return entry !== undefined && (entry.registrationRevision !== registrationRevision || entry.epoch !== epoch);
      })
      .map(({ instanceId }) => instanceId),
  );
}

const pause = (ms: number) =>
  new Promise<void>((resolve) => {
    setTimeout(resolve, ms);
  });
