/** An endpoint with actions whose behaviour each test supplies, and helpers to submit to it without the SDK. */
import { type Session, connect } from "../../../shared/sdk/index.ts";
import {
  type ActionContext,
  DEFAULT_CEILING,
  type Host,
  type HostedEndpoint,
  defineAction,
  defineCluster,
  handlersOf,
  hostEndpoint,
  z,
} from "../../../shared/sdk/endpoint/index.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import type { TargetBlock } from "../../../shared/endpoints/contract/wire/modes.ts";
import { dataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import { type SubmissionRef, submitterOf } from "../../../shared/actions/contract/subjects.ts";
import type { TestSpace } from "../spaces/space.ts";
import type { Minted } from "../spaces/clients.ts";

const shapes = { input: z.strictObject({ text: z.string() }), output: z.strictObject({ text: z.string() }) };

export const JOBS = defineCluster({
  urn: "com.example.jobs.v1",
  revision: 1,
  commands: [
    defineAction({ name: "run", ...shapes }),
    defineAction({ name: "boot", ...shapes, action: { readinessDeadlineMs: 300 } }),
    defineAction({ name: "audit", ...shapes, action: { reauthorize: true } }),
    defineAction({ name: "inspect", ...shapes, modes: ["owner"] }),
    defineAction({ name: "bulk", ...shapes, admissionCeiling: { ...DEFAULT_CEILING, maxBytes: 2 ** 21 } }),
    { name: "log", class: "journal", effect: "write", input: shapes.input, admissionCeiling: DEFAULT_CEILING },
  ],
});
const contract = compileContract([JOBS]);

export type Job = (args: { text: string }, goal: ActionContext) => Promise<{ text: string }>;

export const echo: Job = async (args) => args;

/** Rejects with the signal's reason. */
export const aborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_, reject) => {
    if (signal.aborted) reject(signal.reason);
    signal.addEventListener("abort", () => reject(signal.reason));
  });

export const jobHandlers = (job: Job) =>
  handlersOf(JOBS, {
    run: job,
    boot: job,
    audit: job,
    inspect: job,
    bulk: job,
    log: async (...args) => {
      await job(...args);
    },
  });

export type JobsEndpoint = {
  readonly endpoint: string;
  readonly service: Minted;
  readonly host: (job: Job, options?: Partial<HostedEndpoint>) => Promise<Host>;
  /** Mints and connects an actor that may submit. The endpoint must have been hosted once. */
  readonly caller: (actor: string) => Promise<Session & { readonly minted: Minted }>;
  readonly close: () => Promise<void>;
};

/** Assigns the endpoint `com.example.NAME`. */
export async function jobsEndpoint(space: TestSpace, name: string): Promise<JobsEndpoint> {
  const endpoint = `com.example.${name}`;
  const service = await space.mint({ actor: name, capabilities: ["serve"] });
  await space.call("endpoint-assign", { endpoint, owner: "acme" });
  const login = ({ text }: Minted) =>
    ({ servers: [space.url], presence: false, credentials: { kind: "static", text } }) as const;
  const closers: (() => Promise<void>)[] = [];
  return {
    endpoint,
    service,
    host: async (job, options) => {
      const hosted = { endpoint, clusters: [JOBS], handlers: jobHandlers(job) };
      const host = await hostEndpoint(login(service), { ...hosted, ...options });
      closers.push(host.drain);
      return host;
    },
    caller: async (actor) => {
      const minted = await space.mint({ actor, capabilities: [endpoint] });
      const session = await connect(login(minted));
      closers.push(session.close);
      return { ...session, minted };
    },
    close: async () => {
      await Promise.all(closers.map((close) => close()));
    },
  };
}

export const refOf = ({ view }: Minted, endpoint: string, id: string) => ({
  ...submitterOf(view),
  endpoint,
  id,
  goalId: id,
});

/** A valid submission, with `changes` applied to its envelope. */
export function rawSubmission(ref: SubmissionRef, changes: object = {}, command = "run", target?: TargetBlock) {
  const { endpoint, id } = ref;
  const { inputDigest, outputDigest } = contract.commands.get(command)?.document ?? {};
  const op = { endpoint, command, inputDigest, outputDigest };
  const from = { id: dotForm(ref), name: "test" };
  const body = { v: 1, id, goalId: id, op, class: "journal", replyExpected: false, from, deadlineMs: 5000 };
  return {
    subject: dataSubject("main", { ...ref, category: "epj", command, ...(target && { target }) }),
    data: Buffer.from(JSON.stringify({ ...body, args: { text: id }, ...changes })),
  };
}

const ignore = (): void => undefined;
export const NO_JOURNAL_HOOKS = {
  onDecision: ignore,
  onQuarantine: ignore,
  onFinished: ignore,
  onBacklog: ignore,
  onPruned: ignore,
  onItemFinished: ignore,
  onLeaseExpired: ignore,
  onPools: ignore,
  onFault: ignore,
};

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
