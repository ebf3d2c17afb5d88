/**
 * The interface between the workflow language and its host.
 *
 * The engine decides everything that needs no I/O: keys, replay, scopes, `waitUntil`, `ask` attempts, checkpoint
 * escalation, the order of turns, and the worktree and handoff rules. The host stores entries and performs effects.
 * Codes such as L4002 are defined in `codes.ts`.
 */
import type { RequestTarget } from "../../requests/contract/requests.ts";
import type { Json } from "../../core/contract/canonical.ts";

export type JsonRecord = { [key: string]: Json };

/** Settings that are fixed when a run starts (§14). */
export type Pins = {
  readonly seed: string;
  readonly startedAt: number;
  /** Units of computation between yields to the event loop. */
  readonly yieldEvery: number;
  /** Maximum units of computation. A simple statement costs one; this does not count workflow steps. */
  readonly stepBudget: number;
  /** Maximum number of steps in the journal. */
  readonly effectCeiling: number;
  readonly languageVersion: string;
  /** The engine's `REVISION` when the run started. It is 0 for a run that started before revisions were recorded. */
  readonly revision: number;
};

/** An error or warning about a program. Lines and columns count from 1. */
export type Diagnostic = {
  readonly code: string;
  readonly severity: "error" | "warning";
  readonly message: string;
  readonly fix: string;
  readonly file: string;
  readonly line?: number;
  readonly column?: number;
  /** The source line, with a caret under the column. */
  readonly frame?: string;
  /** The code's general description. This and the next three fields are the specification's names. */
  readonly title?: string;
  /** The same as `message`. */
  readonly cause?: string;
  readonly where?: { readonly file: string; readonly line: number; readonly column: number; readonly frame: string };
  /** The step whose arguments are wrong. */
  readonly callee?: string;
  /** The key of the step concerned. */
  readonly step?: string;
};

/** Why a step failed. A program's `catch` receives this record. */
export type StepError = {
  /** A language code such as `L4002`, or `L4000` if none fits. */
  readonly code: string;
  /** `handler-fault`, `scope-fault`, `host`, `runtime`, or the error code of a call, such as `not-found`. */
  readonly kind: string;
  readonly message: string;
  readonly detail?: Json;
  /** For a child run that failed: what it threw. */
  readonly cause?: Json;
};

/** The value that failed a run. It is `incomplete` if a part was too large or not JSON, and so was left out. */
export type Thrown = { readonly value: Json; readonly incomplete: boolean };

/** What a host reports about a step besides its result. The journal records it, but the program does not see it. */
export type StepNotes = {
  /** The step called a command that only reads. */
  readonly readOnly?: true;
  /** No answer arrived, so the work may have taken effect, or may still do so. */
  readonly unconfirmed?: true;
  /** Describes the clean-ups of a child run that failed. */
  readonly failedCleanUps?: readonly string[];
};

export type AgentHandle = { agent: string; persona: string; worktree?: string; role?: string; kind?: "participant" };
/** A persona that a program defines in its `spawn`. */
export type InlinePersona = {
  name: string;
  prompt: string;
  role?: string;
  model?: string;
  variant?: string;
  description?: string;
  subscribe?: string[];
  allowSubscribe?: string[];
  allowPublish?: string[];
  capabilities?: string[];
  save?: boolean;
};
export type FieldType = "string" | "number" | "boolean" | "array" | "record" | "null";
export type AnswerSchema = Record<string, FieldType>;

export type WaitEvent =
  | { event: "replied" | "down"; agent: string }
  /** `from` is an agent handle's `agent` or a peer's name. `matches` is text that the message must contain. */
  | { event: "message"; channel: string; from?: string; matches?: string }
  | { event: "idle"; channel: string; duration: number };

/** The validated input of each effect. Durations are in milliseconds, and an agent is its handle's `agent`. */
type OwnInputs = {
  /** Result: an `AgentHandle`. */
  spawn: {
    persona: string;
    /** The definition of `persona`. */
    inline?: InlinePersona;
    model?: string;
    variant?: string;
    worktree?: string;
    role?: string;
    join?: string[];
    permits?: { turns?: number; wallClock?: number };
    supervise?: Json;
    placement?: { endpoint: string; instanceId: string };
    /** An absolute path on the manager that `placement` selects. */
    cwd?: string;
    /** The engine passes on only the one runtime that managers have. */
    runtime?: string;
    /** Has no effect, because agents publish no events. */
    events?: Json;
    onFork?: "respawn" | "adopt";
  };
  /** Result: an `AgentHandle` for the actor that started the run. Fails with L4000 or L4002. */
  participant: Record<never, never>;
  /** Result: `{ status, to?, note?, at }`, where `to` names an agent. Fails with L4001, L4002 or L4003. */
  turn: { agent: string; prompt?: string; deadline?: number; files?: { name: string; sha256: string }[] };
  /** One attempt. Result: the agent's answer, or null if it gave none. The engine checks it against the schema. */
  ask: {
    agent: string;
    /** Exactly one of these two is set. */
    schema?: AnswerSchema;
    jsonSchema?: JsonRecord;
    prompt?: string;
    deadline?: number;
    attempts?: number;
  };
  /** Result: `{ status: "resolved" | "expired", value?, by?, at, note?, artifact? }`. Attempt 1 escalates to `to`. */
  checkpoint: {
    prompt: string;
    /** See `answerFormOf`. */
    schema?: JsonRecord;
    timeout?: number;
    onExpiry?: "fail" | "proceed" | "escalate";
    to?: string;
    /** The ways to approve. An approval's `value` is `{ approved: true, choice }`. */
    choices?: string[];
    editable?: boolean;
    /** Asks what became of an `ask` inside `once`. The result's `value` is then exactly what the person gave. */
    hold?: true;
  };
  /** Result: null, at `dueAt`. */
  sleep: { duration: number };
  /**
   * Result: `{ from, text, channel?, at }`, `{ channel, at }` (idle), `{ agent, reason, at }` (down), or null at `dueAt`.
   * The engine itself observes the standard language's `replied` (`engine/replies.ts`).
   */
  wait: { event: WaitEvent; timeout?: number; since?: "start" | "previous-step" };
  /** Shows `fact` to the agents, as a notice at their next turn. Result: null. */
  notify: { agents: string[]; fact: { decision: string; outcome: string; detail?: JsonRecord } };
  /** Declares that the run will wait for `down(agent)`. Result: null. */
  monitor: { agent: string };
  /** Joins the members to a channel. Result: `{ channel }`. The engine calls `Host.cancel` to close it. */
  conclave: { members: string[]; channel?: string };
  /** Result: the command's reply. The host retries, under the same request id. */
  call: {
    endpoint: string;
    command: string;
    args: Json;
    deadline?: number;
    retry?: { attempts: number; backoff: number };
  };
  /** Result: `{ id }`. */
  post: { channel: string; text: string };
  /** Result: `{ id, state, thread, agent, text, value, files, conversationLost }`, if it is answered or needs input. */
  request: {
    to: RequestTarget;
    text: string;
    thread?: string;
    schema?: AnswerSchema;
    jsonSchema?: JsonRecord;
    deadline?: number;
    countUsage?: boolean;
  };
  /** Ends an agent. Result: null, once the agent has ended. */
  despawn: { agent: string };
  /** Runs `source`, by default the run's own program, as another run. Result: its output. Fails with L4103 or L4105. */
  child: { input: Json; source?: string };
  /** Appends a value to a topic of this run, or of its parent. Result: `{ index, value }`. */
  signal: { topic: string; value: Json; to?: "parent" };
  /** Result: `{ value, from }`, once the topic has a signal with that index. */
  receive: { topic: string; index: number };
};

/** The inputs of the steps that a feature adds (`library/step-table.ts`). The feature declares them by merging. */
export interface AddedInputs {}

export type EffectInputs = OwnInputs & AddedInputs;
export type EffectKind = keyof EffectInputs;
export type OwnStepKind = keyof OwnInputs | "parallel" | "race" | "fanOut" | "waitUntil" | "defer" | "once";
export type StepKind = OwnStepKind | keyof AddedInputs;

export type EffectRequest<K extends EffectKind = EffectKind> = {
  [Kind in K]: {
    readonly kind: Kind;
    readonly input: EffectInputs[Kind];
    /** Identifies the step within its run, such as `/parallel:checks#0/b:lint/turn:fix#2`. */
    readonly key: string;
    /** The step's name, or an empty string. */
    readonly name: string;
    readonly line: number;
    /** The idempotency key: 43 base64url characters, the same after every resume. */
    readonly requestId: string;
    /** Counts from 0. */
    readonly attempt: number;
    /** Whether the run is pinned to the standard language. */
    readonly standard: boolean;
    /** True if the attempt was already pending in the journal, so it may have been dispatched before. */
    readonly resumed: boolean;
    readonly startedAt: number;
    /** The recorded `startedAt` plus the step's duration, timeout or deadline. The host enforces it. */
    readonly dueAt: number | undefined;
    /** What `Host.prepare` returned when the attempt was first recorded. */
    readonly external: Json | undefined;
  };
}[K];

/**
 * `endedAt` decides races. It defaults to `Host.now()`; set it if the effect ended earlier. `external` replaces what
 * `Host.prepare` returned, in the settled entry.
 */
export type EffectOutcome =
  | (StepNotes & { readonly status: "ok"; readonly result: Json; readonly endedAt?: number; readonly external?: Json })
  | (StepNotes & { readonly status: "failed"; readonly error: StepError; readonly endedAt?: number })
  /** This host cannot perform the effect (L5016). The run stops with L5025, and a later resume tries again. */
  | { readonly status: "refused"; readonly reason: string };

/** One state of a step. A step can have several entries, and the last one is its current state. */
export type JournalEntry = StepNotes & {
  readonly v: 1;
  /** The order in which steps began. All entries of a step have the same number. */
  readonly seq: number;
  readonly run: string;
  /** The path of the branch that contains the step. The step's key begins with it. */
  readonly scope: string;
  readonly kind: string;
  readonly name: string;
  /** How many steps of this kind and name came earlier in the branch. */
  readonly occurrence: number;
  readonly inputHash: string;
  readonly requestId?: string;
  readonly attempt?: number;
  readonly state: "pending" | "settled";
  readonly status?: "ok" | "failed" | "cancelled" | "refused";
  readonly result?: Json;
  readonly error?: StepError;
  readonly external?: Json;
  /** The latest observation of a `waitUntil`. Earlier ones are in the step's earlier entries. */
  readonly observations?: readonly { readonly n: number; readonly at: number; readonly value: Json }[];
  /** The branch that won a race or failed a scope, and the other branches. */
  readonly cancel?: { readonly winner: string; readonly losers: readonly string[] };
  /** A hash of the source of a race's losing branches. */
  readonly branchDigest?: string;
  /** The keys of a scope's branches. */
  readonly branches?: readonly string[];
  /** Marks a conclave that has been closed. */
  readonly closed?: boolean;
  /** On an `ask` inside `once` that a resume interrupted: the id of the checkpoint that asks a person for its result. */
  readonly hold?: string;
  readonly startedAt: number;
  readonly endedAt?: number;
  /** The source line. This and the following fields extend the specification's format; other readers ignore them. */
  readonly line?: number;
  /** When the run continued after the step, if that was after `endedAt`. The program's time then, but not a race's. */
  readonly wokeAt?: number;
  /** On a spawn that a fork repeats: the original run's handle and time, which the program continues to see. */
  readonly inherited?: { readonly result: Json; readonly endedAt: number; readonly wokeAt?: number | undefined };
  /** When the step was cancelled, if it then stayed pending until its work had stopped. */
  readonly cancelledAt?: number;
  /** Marks a step of a `catch` or `finally` block, which may undo an earlier step. */
  readonly inHandler?: true;
  /** Marks a step that a migration cancelled. If the new program reaches it later, it starts again. */
  readonly dropped?: boolean;
  /** How often the step has started again after being dropped. Each start has its own request ids. */
  readonly restarts?: number;
  /** The end of a `hold` or, in the standard language, of all attempts of an `ask` or of a spawn's `wallClock`. */
  readonly expiresAt?: number;
  /** In the standard language: an agent that this step ended, or found to have ended. */
  readonly endedAgent?: string;
  /** In the standard language: the agent that finished this turn. */
  readonly repliedAgent?: string;
  /** In the standard language: the paths of this scope's branches whose agents and notices it has withdrawn. */
  readonly withdrawn?: readonly string[];
};

export type Host = {
  now(): number;
  /**
   * Resolves once the entry is durable. Calls overlap: store entries in call order, and none after one has failed.
   * A rejection stops the run with L5010.
   */
  append(entry: JournalEntry): Promise<void>;
  /**
   * Delays a new attempt until the promise resolves. Nothing has been recorded by then, and the attempt's time limit
   * has not started. The run counts as waiting for the request, and its branch can be cancelled.
   */
  admit?(request: EffectRequest): Promise<unknown>;
  /** Returns data to record with the pending entry, such as a wait's start position, or undefined if there is none. */
  prepare?(request: EffectRequest): Promise<Json> | undefined;
  /** Called once the pending entry is durable. A rejection records nothing and stops the run with L5012. */
  perform(request: EffectRequest): Promise<EffectOutcome>;
  /**
   * Stops an effect for good, or closes a conclave. It must be safe to repeat, and to call without an earlier
   * `perform`, whose result is ignored from now on. It may return the outcome of an effect that had already ended.
   */
  cancel(request: EffectRequest): Promise<EffectOutcome | undefined>;
  /** Replaces `cancel` where the engine must know that the effect's work is over. */
  readonly windDown?: {
    /** Like `cancel`, except that work which may be changing something is only reported as `in-progress`. */
    begin(request: EffectRequest): Promise<EffectOutcome | "in-progress" | undefined>;
    /** Asks that work to stop, and resolves when it has. The run counts as waiting. It must be safe to repeat. */
    finish(request: EffectRequest, cancelledAt: number): Promise<StepNotes>;
  };
  /** Receives `log()` calls. `replayed` is true if a later step of the branch is already in the journal. */
  log?(line: { readonly text: string; readonly line: number; readonly at: number; readonly replayed: boolean }): void;
};

export type RunState = {
  readonly runId: string;
  readonly pins: Pins;
  readonly input?: Json;
  /** The value of `cotal.requester`. A simulation has a stand-in. */
  readonly requester?: {
    readonly id: string;
    readonly name?: string | undefined;
    readonly thread?: string | undefined;
  };
  /** True for a child run whose steps a clean-up of one of its ancestors may undo. */
  readonly parentCleansUp?: boolean | undefined;
  /** Every entry so far, in append order. */
  readonly journal: readonly JournalEntry[];
};

export type RunResult =
  /** With `continued`, the program called `cotal.continueAsNew`, and the host starts a new run with that input. */
  | { readonly state: "completed"; readonly output: Json; readonly continued?: { readonly input: Json } }
  | { readonly state: "cancelled" }
  /**
   * `released` means that the run stopped without failing and can be resumed: for example, the host unloaded it, an
   * append failed, or the program no longer matches the journal. `open` lists the effects that were in progress. The
   * host cancels them after `failed`, and only stops watching them after `released`.
   */
  | {
      readonly state: "failed" | "released";
      readonly error: Diagnostic;
      readonly open: readonly EffectRequest[];
      readonly thrown?: Thrown;
      /** What the host threw, if that stopped the run. */
      readonly cause?: unknown;
    };

export type Execution = {
  /** Resolves after the last append has ended. It never rejects. */
  readonly result: Promise<RunResult>;
  /**
   * Returns the effects in `Host.perform` if the run is doing nothing else, and otherwise undefined.
   * Call it from a timer or `setImmediate`, so that no promise callback of the run is still queued.
   */
  waiting(): readonly EffectRequest[] | undefined;
  /** Stops at once with L5012 and appends nothing more. Use it to unload a run or to shut down. */
  release(): void;
  /**
   * Cancels and records every open step, then runs the clean-ups. If called right after `execute`, the run replays and
   * performs only its clean-ups.
   */
  cancel(): void;
};

/** A row of a run's timeline. Steps inside a finished `waitUntil` probe, and orphans, have no `input`. */
export type StepView = {
  readonly key: string;
  readonly entry: JournalEntry;
  readonly line?: number;
  /** Set if the line is in an imported file. */
  readonly file?: string | undefined;
  readonly input?: Json;
};

/** A recorded step that a new program does not reach. */
export type Orphan = {
  readonly key: string;
  readonly entry: JournalEntry;
  /**
   * Only `rejected` blocks the migration. `kept` is a step that may have changed something, `overridden` is listed in `overrides`, and
   * `ignored` is any other step.
   */
  readonly verdict: "ignored" | "kept" | "overridden" | "rejected";
};

export type MigrationOptions = {
  /** Keys of orphaned spawns and resolved checkpoints that the caller agrees to drop. */
  readonly overrides?: readonly string[];
  /** Keys of `notify` steps whose notices have all been delivered. */
  readonly carried?: readonly string[];
};

/** The migration may be applied if `errors` is empty. The host then cancels pending orphans as `dropped`. */
export type MigrationPlan = {
  readonly errors: readonly Diagnostic[];
  readonly orphans: readonly Orphan[];
  /** The highest `seq` that the new program reaches, or -1. */
  readonly consumedThrough: number;
};

/** The new run's first entries. When it runs, the engine spawns again every agent that is not `adopted`. */
export type ForkPlan = { readonly journal: readonly JournalEntry[]; readonly adopted: readonly AgentHandle[] };
