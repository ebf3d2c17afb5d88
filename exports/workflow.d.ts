/** Declares the built-ins of the workflow language for editors. See "Editor support" in the language reference. */

declare namespace Cotal {
  /** A number and a unit, such as "30s", or milliseconds. The units are ms, s, m, h and d. */
  type Duration = string | number;
  /** JSON whose shape is known only at run time. A stricter type would force casts into every workflow. */
  type Data = ReturnType<typeof JSON.parse>;
  type Agent = { readonly agent: string; readonly persona: string; readonly worktree?: string; readonly role?: string };
  type Channel = { readonly channel: string };
  type Event<Result> = { readonly event: string; readonly result?: Result };
  type Message = { readonly from: string; readonly text: string; readonly channel?: string; readonly at: number };
  type FieldTypes = {
    string: string;
    number: number;
    boolean: boolean;
    array: Data[];
    record: Record<string, Data>;
    null: null;
  };
  type Schema = Record<string, keyof FieldTypes>;
  type Answer<S extends Schema> = { readonly [Field in keyof S]: FieldTypes[S[Field]] };
  /** A JSON Schema (2020-12) of an object. */
  type JsonSchema = { readonly [keyword: string]: unknown };
  /** What a request has used, together with all the requests that agents made for it. */
  type RequestUsage = {
    readonly requests: number;
    readonly tokens: number;
    /** One sum for each currency. */
    readonly costs: readonly { readonly amount: number; readonly currency: string }[];
    /** How many of the requests an agent worked on without reporting tokens, or a cost. */
    readonly unreported: { readonly tokens: number; readonly cost: number };
  };
  /** With `needs-input`, `text` is the agent's question. Answer it with another request in the same `thread`. */
  type RequestResult<S extends Schema> = {
    readonly id: string;
    readonly thread: string;
    readonly agent: string;
    readonly text: string;
    readonly files: readonly Data[];
    readonly conversationLost: boolean;
    /** Present only if the agent's model saw only a part of the conversation. */
    readonly conversationShortened?: true;
    readonly usage: RequestUsage;
  } & (
    | { readonly state: "answered"; readonly value: Answer<S> }
    | { readonly state: "needs-input"; readonly value: null }
  );
  type Callback<T, R = unknown> = (item: T, index: number) => R;
  type Branches = Record<string, () => unknown> | readonly (() => unknown)[];
  type Results<B> = { readonly [Key in keyof B]: B[Key] extends () => infer R ? Awaited<R> : never };

  type Named = {
    /** Identifies the step in the journal. It may be computed. */
    name: string;
  };

  type InlinePersona = {
    name: string;
    /** The agent's instructions. */
    prompt: string;
    role?: string;
    model?: string;
    variant?: string;
    description?: string;
    subscribe?: readonly string[];
    allowSubscribe?: readonly string[];
    allowPublish?: readonly string[];
    /** Must be empty, because only a persona file on the manager's host may grant capabilities. */
    capabilities?: readonly string[];
    /** Also stores the persona under its name. */
    save?: boolean;
  };

  type SpawnOptions = Partial<Named> & {
    /** The Git worktree to work in. Agents that share one take turns. */
    worktree?: string;
    join?: readonly (string | Channel)[];
    role?: string;
    permits?: { turns?: number; wallClock?: Duration };
    supervise?: { restarts: number; window?: Duration } | { maxRestarts?: number; restartWindow?: Duration } | boolean;
    /** The manager that runs the agent. */
    placement?: { endpoint: "manager"; instanceId: string };
    /** An absolute path inside the persona's working directory. It needs `placement`. */
    cwd?: string;
    /** Managers have only "pty". Any other fails the spawn. */
    runtime?: string;
    events?: Data;
    /** Whether a fork of the run starts a new agent (the default) or uses this one. */
    onFork?: "respawn" | "adopt";
  };

  type TurnResult = {
    readonly status: "done" | "blocked" | "handoff";
    /** The agent that should continue, after a handoff. */
    readonly to?: Agent;
    /** The agent's final text. */
    readonly note?: string;
    /** The ids of the messages that a person added to the turn with the SDK's `steer`, and that the agent read. */
    readonly steered?: readonly string[];
    /** Present if the agent is `blocked` until a person answers these. Give it the answers in its next turn. */
    readonly questions?: readonly AgentQuestion[];
    readonly at: number;
  };

  type AgentQuestion = {
    readonly text: string;
    readonly choices: readonly { readonly label: string; readonly description?: string }[];
  };

  type Decision<Value> = {
    readonly status: "resolved" | "expired";
    readonly value?: Value;
    readonly by?: string;
    /** What the person wrote with their answer. */
    readonly note?: string;
    readonly artifact?: string;
    readonly at: number;
  };

  type ExecResult = {
    /** Whether the command exited with 0. */
    readonly ok: boolean;
    /** Null if the command was stopped. */
    readonly exitCode: number | null;
    readonly stdout: string;
    readonly stderr: string;
    /** "timeout", "output-limit", or the name of a signal. */
    readonly stopped?: string;
  };

  /** The work in a worktree. `git diff BASE COMMIT` prints it. */
  type Change = {
    readonly worktree: string;
    readonly run?: string;
    readonly base: string;
    readonly commit: string;
    readonly branch: string;
    readonly files: readonly string[];
    /** How many more paths changed than fit in `files`. */
    readonly moreFiles: number;
    readonly added: number;
    readonly removed: number;
    /** How many commits the branch that the worktree started from has that the change lacks. */
    readonly behind: number;
    /** The branch on which it would land, or into which its pull request would be merged. */
    readonly target?: string;
    /** The address of the pull request that the worktree has taken over. */
    readonly pullRequest?: string;
    /** Paths in the worktree that Git ignores, and that the change therefore lacks. */
    readonly ignored?: readonly string[];
    /** Present if `cotal.diff` was given an option other than `name` and `message`. */
    readonly evidence?: Evidence;
    /** Commits with the edits that were discarded from the worktree since the last result with `evidence`. */
    readonly saved?: readonly string[];
    /** Present if the commits are in no checkout of the user's: the run whose `cotal run diff` prints the change. */
    readonly shownByRun?: string;
  };

  /** "flaky" failed and then passed. "unconfirmed" exited with 0, but ran no tests or may have tested other code. */
  type CheckStatus = "passed" | "failed" | "flaky" | "unconfirmed" | "cannot-run";

  /** Lines of a file after the change, including both ends. With `partly`, a part of each line ran. */
  type LineRange = { readonly first: number; readonly last: number; readonly partly?: boolean };

  /** Which of the added or edited lines ran. Comments, types, declarations and tests do not count. */
  type CheckLines = {
    /** How many lines were measured, and how many of those ran completely. */
    readonly total: number;
    readonly ran: number;
    readonly notRun: readonly { readonly path: string; readonly ranges: readonly LineRange[] }[];
    /** The changed files without data, and what else is known. With `ranges`, only those lines lack data. */
    readonly notMeasured: readonly {
      readonly path: string;
      readonly use: "loaded" | "read" | "unread" | "noticed" | "unnoticed" | "unknown";
      readonly ranges?: readonly LineRange[];
      readonly noTestLoads?: boolean;
    }[];
    readonly moreNotMeasured: number;
    /** The files whose report has no branch data, so that a line which ran may have run only in part. */
    readonly withoutBranches?: readonly string[];
    /** Why measuring failed. */
    readonly problems?: readonly string[];
  };

  /** How the tests ended on one commit. */
  type CheckRun = {
    readonly status: CheckStatus;
    readonly reason?: string;
    readonly exitCode?: number;
    readonly counts?: { readonly passed: number; readonly failed: number; readonly skipped: number };
    /** The names of up to 30 tests that failed. */
    readonly failures?: readonly string[];
    readonly output: string;
    /** Which changed files the check did not use. Each list has the paths of its first 20 files. */
    readonly reads?: {
      readonly observedBy: readonly ("access-times" | "broken-files")[];
      readonly unreadSource: { readonly count: number; readonly paths: readonly string[] };
      readonly unreadTests: { readonly count: number; readonly paths: readonly string[] };
      /** The check still succeeded with these files broken. */
      readonly unnoticed: { readonly count: number; readonly paths: readonly string[] };
    };
    readonly lines?: CheckLines;
    /** The result of each suite, if the command has `suites`. */
    readonly suites?: readonly (Pick<CheckRun, "status" | "reason" | "counts"> & { readonly command: string })[];
    /** True for a base commit that has tests if the command succeeded without using any of them. */
    readonly readsNoTests?: boolean;
    /** True if an earlier step ran the tests on these files. */
    readonly reused?: boolean;
  };

  /** A number of tests, and the names of the first 30. */
  type TestNames = { readonly count: number; readonly names: readonly string[] };

  /** How the tests differ between a base commit whose tests fail and a change. "unconfirmed" has no new failure, but a doubt. */
  type TestComparison = {
    readonly result: "no-new-failures" | "unconfirmed" | "new-failures" | "incomplete";
    readonly reason?: string;
    readonly newlyFailing: TestNames;
    readonly fixed: TestNames;
    readonly stillFailing: TestNames;
    /** The tests that ran before, and are now skipped, renamed or gone. */
    readonly noLongerRun: TestNames;
    /** For "new-failures": what the command printed when its runners did not stop at a failure. */
    readonly output?: string;
  };

  type TestEvidence = {
    readonly command: string;
    readonly before: CheckRun;
    /** Absent if the change is empty. */
    readonly after?: CheckRun;
    /** True if both failed, and no other test fails now. */
    readonly failsAsBefore?: boolean;
    /** Present if `before` failed, and its tests were reported by name. */
    readonly byName?: TestComparison;
    /** How the tests end on `base` with only the change's test files added. */
    readonly changedTests?: "fail" | "pass" | "none" | "unknown";
    /** The test commands of the project's CI that the check does not run. `source` is the CI file. */
    readonly alsoInCi?: readonly { readonly command: string; readonly source: string }[];
    /** If `before` did not work: the ignored files that the workspace has and the worktree lacks. */
    readonly notCopied?: { readonly count: number; readonly paths: readonly string[] };
  };

  type ChangeFinding = {
    readonly kind:
      | "secret"
      | "conflict-marker"
      | "deleted-test"
      | "skipped-test"
      | "check-configuration"
      | "nested-repository"
      | "left-out"
      | "not-searched";
    readonly path: string;
    readonly line?: number;
    readonly detail?: string;
  };

  /** A hook's refusal of a commit. The work was then committed without hooks. */
  type HookRefusal = { readonly of: "files" | "message"; readonly output: string; readonly cannotRun: boolean };

  /** What the manager observed about a change. */
  type Evidence = {
    /** The hash of the change's files. */
    readonly tree: string;
    readonly message?: string;
    readonly recentSubjects: readonly string[];
    /** What was done to prepare the worktree's dependencies. */
    readonly setup: readonly string[];
    readonly tests?: TestEvidence;
    readonly refusal?: HookRefusal;
    /** The paths that conflicted in this step's `rebase`. */
    readonly conflicts?: readonly string[];
    readonly findings: readonly ChangeFinding[];
    readonly moreFindings: number;
  };

  /** `path` starts at the root of the repository. */
  type AddedFile = { readonly path: string; readonly code: string };

  /** How a test that is not part of a change ended on it. */
  type TestTrial = {
    readonly result: "fails" | "passes" | "flaky" | "does-not-build" | "not-run";
    readonly reason?: string;
    readonly output: string;
    readonly isInChange?: boolean;
    readonly onBase?: "fails" | "passes" | "unknown";
  };

  /** A reviewer's objection, with what running its test showed. */
  type ReviewFinding = {
    readonly status: "reproduced" | "not-reproduced" | "opinion" | "fixed" | "overruled";
    readonly severity: "blocking" | "minor";
    readonly file?: string;
    readonly line?: number;
    readonly text: string;
    readonly test?: AddedFile;
    readonly trial?: TestTrial;
    /** What the reviewer decided when it was shown its test's result. Absent if it was not asked. */
    readonly decision?: "confirm" | "repair" | "withdraw" | "none";
  };

  type Verdict = {
    readonly approved: boolean;
    readonly feedback: string;
    readonly findings?: readonly ReviewFinding[];
    /** Set if the reviewer is the same agent program as the coder. */
    readonly sameProgram?: string;
    /** False if the reviewer says that it could not review the change. Absent if it does not say. */
    readonly reviewed?: boolean;
  };

  type PullRequestOptions = {
    title?: string;
    summary?: string;
    review?: Verdict;
    /** The issue that a merge closes. */
    issue?: { number: number; title?: string; url?: string };
    /** If the worktree's pull request has been merged or closed, does not open another. */
    updateOnly?: boolean;
  };

  type LandResult = {
    readonly landed: boolean;
    readonly commit?: string;
    readonly reason?:
      | "conflict"
      | "check-failed"
      | "dirty-checkout"
      | "no-base"
      | "base-moved"
      | "no-changes"
      | "pull-request";
    readonly detail?: string;
    readonly conflicts?: readonly string[];
    readonly url?: string;
    readonly pushed?: { readonly remote: string; readonly branch: string };
    /** Present if a change with a `check` landed. False if `cotal.diff` had already run `check` on the same files. */
    readonly checked?: boolean;
    /** How `check` ended, if `checked`. It is "failed" only with `allowOldFailures`. */
    readonly tests?: CheckStatus;
    /** What to install in the checkout that has the branch. Present if the change landed there and edits dependencies. */
    readonly checkoutNeeds?: readonly {
      readonly files: readonly string[];
      readonly directory: string;
      readonly command: readonly string[];
    }[];
    /** The Git hook that caused "check-failed". */
    readonly hook?: string;
    /** Present if nothing was pushed, because the pull request has been merged or closed. */
    readonly ended?: true;
    /** Present if nothing was pushed, because another person's commit on the pull request already has these files. */
    readonly unchanged?: true;
    /** Present if another worktree opened the pull request. */
    readonly takenOver?: true;
  };
}

declare const cotal: {
  /** The value given when the run started, or null. */
  readonly input: Cotal.Data;
  /** Whom the run is for, as `owner.actor`, with that caller's thread and an admitted person's name. */
  readonly requester: { readonly id: string; readonly name?: string; readonly thread?: string };
  /** Sets the run's result. */
  output(value: unknown): void;
  /** Calls a command of an endpoint and returns its reply. */
  call(
    endpoint: string,
    command: string,
    args: unknown,
    options: Cotal.Named & { retry?: { attempts: number; backoff?: Cotal.Duration }; deadline?: Cotal.Duration },
  ): Promise<Cotal.Data>;
  /** Posts to a channel once. */
  post(channel: string | Cotal.Channel, text: string, options: Cotal.Named): Promise<{ readonly id: string }>;
  /** Asks an agent or a role for an answer that matches a JSON Schema. */
  request<const S extends Cotal.Schema = Cotal.Schema>(
    to: { role: string } | { agent: string },
    text: string,
    options: Cotal.Named & {
      thread?: string;
      jsonSchema: Cotal.JsonSchema;
      deadline?: Cotal.Duration;
      countUsage?: boolean;
    },
  ): Promise<Cotal.RequestResult<S>>;
  /** Asks a running agent, or one holder of a role. It throws if the request fails or expires. */
  request<const S extends Cotal.Schema>(
    to: { role: string } | { agent: string },
    text: string,
    options: Cotal.Named & {
      thread?: string;
      schema?: S;
      deadline?: Cotal.Duration;
      /** With `false`, the request's usage does not count against the run's budget. */
      countUsage?: boolean;
    },
  ): Promise<Cotal.RequestResult<S>>;
  /** Ends an agent before the run ends. */
  despawn(agent: Cotal.Agent, options?: Partial<Cotal.Named>): Promise<null>;
  /** Runs an entry of `commands` in cotal.yaml. `input` is written to its standard input as JSON. */
  exec(
    command: string,
    options: Cotal.Named & { worktree?: string; args?: readonly string[]; input?: unknown; timeout?: Cotal.Duration },
  ): Promise<Cotal.ExecResult>;
  /** Commits what is uncommitted in a worktree, and returns its work that has not landed. `check` also tests it. */
  diff(
    worktree: string,
    options: Cotal.Named & {
      persona?: string;
      via?: "pr";
      from?: { worktree: string; run?: string; use: "branch" | "target" };
      untrusted?: "confined" | "accepted";
      review?: { base: string; commit: string; pull?: { number: number; target: string; branch: string } };
      files?: readonly Cotal.AddedFile[];
      reset?: Pick<Cotal.Change, "worktree" | "run" | "base" | "commit">;
      message?: string;
      takeOverPullRequest?: boolean;
      rebase?: boolean;
      squash?: boolean;
      check?: string;
    },
  ): Promise<Cotal.Change>;
  /** Lands a change on the branch that its worktree started from. The command `check` must pass first. */
  land(
    change: Cotal.Change,
    options: Cotal.Named & {
      check?: string;
      /** `check` may fail in the tests that fail on the branch too. */
      allowOldFailures?: boolean;
      squash?: boolean | string;
      target?: string;
      sign?: false;
      via?: "pr";
      author?: { name: string; email: string };
      pullRequest?: Cotal.PullRequestOptions;
    },
  ): Promise<Cotal.LandResult>;
  /** Runs this program, or `source`, as a child run with the given input, and returns its output. */
  child(input: unknown, options: Cotal.Named & { source?: string }): Promise<Cotal.Data>;
  /** Appends a value to a topic of this run, or of its parent. */
  signal(
    topic: string,
    value: unknown,
    options: Cotal.Named & { to?: "parent" },
  ): Promise<{ readonly index: number; readonly value: Cotal.Data }>;
  /** Waits for a topic's signal with this index, counted from 0. `from` is a run's id, or `owner.actor`. */
  receive(
    topic: string,
    index: number,
    options: Cotal.Named,
  ): Promise<{ readonly value: Cotal.Data; readonly from: string }>;
  /** Ends this run and starts the program again as a new run with the given input. */
  continueAsNew(input?: unknown): never;
  /**
   * Registers a clean-up, which runs when the current branch or run ends, even if it is cancelled. With `until: "run"`,
   * it outlives a branch that succeeds, so that a later failure can still undo the branch's work.
   */
  defer(
    cleanUp: (ending: "completed" | "failed" | "cancelled") => unknown,
    options: Cotal.Named & { timeout?: Cotal.Duration; until?: "run" },
  ): void;
};

/** Starts an agent. */
declare function spawn(
  persona: string | { persona: string; model?: string; variant?: string } | Cotal.InlinePersona,
  options?: Cotal.SpawnOptions,
): Promise<Cotal.Agent>;
/** Lets an agent work until it is done, is blocked or hands off. */
declare function turn(
  agent: Cotal.Agent,
  options: Cotal.Named & { prompt?: string; deadline?: Cotal.Duration; files?: { name: string; sha256: string }[] },
): Promise<Cotal.TurnResult>;
/** Asks an agent for a record that matches a JSON Schema. */
declare function ask<const S extends Cotal.Schema = Cotal.Schema>(
  agent: Cotal.Agent,
  options: Cotal.Named & {
    jsonSchema: Cotal.JsonSchema;
    prompt?: string;
    deadline?: Cotal.Duration;
    attempts?: number;
  },
): Promise<Cotal.Answer<S>>;
/** Asks an agent for a record that matches a schema. */
declare function ask<const S extends Cotal.Schema>(
  agent: Cotal.Agent,
  options: Cotal.Named & { schema: S; prompt?: string; deadline?: Cotal.Duration; attempts?: number },
): Promise<Cotal.Answer<S>>;
/** Waits for a person's decision. */
declare function checkpoint<const S extends Cotal.Schema = { approved: "boolean" }>(
  name: string,
  prompt: string,
  options?: {
    /** The fields that an approval must have, or a JSON Schema of an object. */
    schema?: S | Record<string, unknown>;
    timeout?: Cotal.Duration;
    onExpiry?: "fail" | "proceed" | "escalate";
    to?: string;
    change?: Cotal.Change;
    /** A reviewer's verdict, which the question shows. */
    review?: Cotal.Verdict;
    /** Up to five ways to approve, instead of a `schema`. The answer's `value.choice` names one. */
    choices?: readonly string[];
    /** Lets the terminal open the worktree of `change`. It then answers `{ approved: false, edited: true }`. */
    editable?: boolean;
  },
): Promise<Cotal.Decision<Cotal.Answer<S> & { readonly choice?: string; readonly edited?: boolean }>>;
declare function sleep(duration: Cotal.Duration, options?: Partial<Cotal.Named>): Promise<null>;
/** Waits for an event. Returns null after the timeout. A loop gets each post once, in order. */
declare function wait<R>(
  event: Cotal.Event<R>,
  options?: Partial<Cotal.Named> & { timeout?: Cotal.Duration; since?: "start" | "previous-step" },
): Promise<R | null>;
/** Runs a probe at intervals until `terminal` accepts its result, which by default must be truthy. */
declare function waitUntil<R>(
  probe: () => R,
  options: Cotal.Named & {
    every: Cotal.Duration;
    deadline: Cotal.Duration;
    terminal?: (result: Awaited<R>) => boolean;
  },
): Promise<Awaited<R>>;
/** Shows a short fact to agents at the start of their next turn. */
declare function notify(
  agents: readonly Cotal.Agent[],
  fact: { decision: string; outcome: string; detail?: Record<string, string | number | boolean | null> },
  options?: Partial<Cotal.Named>,
): Promise<null>;
/** Declares that the run will wait for `down(agent)`. */
declare function monitor(agent: Cotal.Agent, options?: Partial<Cotal.Named>): Promise<null>;

/** Runs all branches. The first failure cancels the others. */
declare function parallel<const B extends Cotal.Branches>(
  branches: B,
  options?: Partial<Cotal.Named>,
): Promise<Cotal.Results<B>>;
/** Returns the branch that ends first, and cancels the others. */
declare function race<const B extends Cotal.Branches>(
  branches: B,
  options?: Partial<Cotal.Named>,
): Promise<
  { [Key in keyof B]: { readonly index: Key; readonly winner: Key; readonly value: Cotal.Results<B>[Key] } }[keyof B]
>;
/** Runs one branch per item, and returns the results in the items' order. */
declare function fanOut<T, R>(
  items: readonly T[],
  body: Cotal.Callback<T, R>,
  options: Cotal.Named & { key?: Cotal.Callback<T, string | number>; concurrency?: number },
): Promise<readonly Awaited<R>[]>;
/** Joins agents to a channel while the body runs. */
declare function conclave<R>(
  members: readonly Cotal.Agent[],
  body: (channel: Cotal.Channel) => R,
  options: Cotal.Named & { channel?: string | Cotal.Channel },
): Promise<Awaited<R>>;
/** Runs a body whose `ask` steps the run never sends twice. If one is interrupted, a person gives its result. */
declare function once<R>(body: () => R, options: Cotal.Named): Promise<Awaited<R>>;
/** Returns a handle for whoever started the run, to pass to `turn` or `ask`. They must be online. */
declare function participant(options?: Partial<Cotal.Named>): Promise<Cotal.Agent & { readonly kind: "participant" }>;

/** A post by the agent. In language 2, its latest finished turn, with only `agent`, `status`, `note` and `at`. */
declare function replied(
  agent: Cotal.Agent,
): Cotal.Event<Cotal.Message & Partial<Pick<Cotal.Agent, "agent"> & Pick<Cotal.TurnResult, "status" | "note">>>;
/** `matches` is text that the message must contain. */
declare function message(
  channel: string | Cotal.Channel,
  options?: { from?: string | Cotal.Agent; matches?: string },
): Cotal.Event<Cotal.Message>;
declare function idle(
  channel: string | Cotal.Channel,
  duration: Cotal.Duration,
): Cotal.Event<{ readonly channel: string; readonly at: number }>;
declare function down(
  agent: Cotal.Agent,
): Cotal.Event<{ readonly agent: string; readonly reason: string; readonly at: number }>;
declare function channel(name: string): Cotal.Channel;
declare function run(): { readonly id: string; readonly startedAt: number; readonly programHash: string };

declare function keys(record: object): string[];
declare function values<T>(record: Readonly<Record<string, T>>): T[];
declare function entries<T>(record: Readonly<Record<string, T>>): [string, T][];
declare function has(record: object, key: string): boolean;
declare function merge(...records: object[]): Record<string, Cotal.Data>;

declare function len(value: string | object): number;
declare function map<T, R>(list: readonly T[], callback: Cotal.Callback<T, R>): Awaited<R>[];
declare function filter<T>(list: readonly T[], test: Cotal.Callback<T>): T[];
declare function find<T>(list: readonly T[], test: Cotal.Callback<T>): T | null;
declare function some<T>(list: readonly T[], test: Cotal.Callback<T>): boolean;
declare function every<T>(list: readonly T[], test: Cotal.Callback<T>): boolean;
/** Returns a sorted copy. `key` returns the value to sort by; it is not a comparator. */
declare function sort<T>(list: readonly T[], key?: (item: T) => unknown): T[];
declare function slice<T>(list: readonly T[], start?: number, end?: number): T[];
declare function slice(text: string, start?: number, end?: number): string;
declare function concat<T>(...lists: (readonly T[])[]): T[];
declare function join(list: readonly unknown[], separator?: string): string;
declare function reverse<T>(list: readonly T[]): T[];
declare function unique<T>(list: readonly T[]): T[];
/** `range(3)` is `[0, 1, 2]`, and `range(1, 3)` is `[1, 2]`. */
declare function range(startOrCount: number, end?: number): number[];
declare function sum(numbers: readonly number[]): number;

declare function split(text: string, separator: string): string[];
declare function trim(text: string): string;
declare function lower(text: string): string;
declare function upper(text: string): string;
declare function startsWith(text: string, prefix: string): boolean;
declare function endsWith(text: string, suffix: string): boolean;
declare function contains(textOrList: string | readonly unknown[], wanted: unknown): boolean;
/** Replaces every occurrence. Both arguments are plain text. */
declare function replace(text: string, search: string, replacement: string): string;

declare function min(...numbers: number[] | [readonly number[]]): number;
declare function max(...numbers: number[] | [readonly number[]]): number;
declare function abs(value: number): number;
declare function floor(value: number): number;
declare function ceil(value: number): number;
declare function round(value: number): number;
declare function parseNumber(text: string): number;

declare const json: { parse(text: string): Cotal.Data; stringify(value: unknown): string };
declare function assert(condition: unknown, message?: string): asserts condition;
declare function log(...data: unknown[]): void;
/** At least 0 and below 1, and the same on every replay. */
declare function random(): number;
/** Returns a random element of `range(startOrCount, end)`. */
declare function randomInt(startOrCount: number, end?: number): number;
declare function pick<T>(list: readonly T[]): T;
/** The time at which the run continued after the last awaited step, in milliseconds since 1970. */
declare function now(): number;
/** Converts a duration to milliseconds. */
declare function duration(text: Cotal.Duration): number;
