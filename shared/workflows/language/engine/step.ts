/**
 * One step of a workflow program: its key, its entry in the journal, and the result that the program receives.
 *
 * A step is an effect, or a scope such as `parallel`, which runs child branches. `branch.walk` is the current execution
 * of the program, which starts at its first line and replays the journal.
 */
import type { Json } from "../../../core/contract/canonical.ts";
import type { Signature } from "../library/signatures.ts";
import { assertRecordable, canonicalFields, measure, toResult } from "../runtime/data.ts";
import { Halt, SIZE } from "../runtime/meter.ts";
import { ProgramError, type Value, type ValueRecord, fault } from "../runtime/values.ts";
import { atOnce } from "../runtime/work.ts";
import { sizeProblem } from "../syntax/bundle.ts";
import type { JournalEntry, JsonRecord, StepKind } from "../types.ts";
import type { Arguments } from "./arguments.ts";
import { type Branch, CANCELLED, FATAL_KIND } from "./branch.ts";
import { branchPath, digest, isInside, keyOf } from "./journal.ts";
import { never } from "./walk.ts";

const OFFLINE_PARTICIPANT_FIX =
  "start the run without --detach, or keep a session of that actor online; a checkpoint can ask someone who is offline";

function withoutFields(value: Json, names: ReadonlySet<string>): Json {
  const text = JSON.stringify(value, (name, field: unknown) => (names.has(name) ? undefined : field));
  return JSON.parse(text) as Json;
}

/** Hashes the inputs that must be the same on replay. For a scope, these include its kind and name. */
function hashInput(kind: StepKind, name: string, input: JsonRecord, { hashed, options }: Signature): string {
  let fields: ValueRecord = input;
  if (hashed.includes("kind")) fields = { ...input, kind, name };
  // "fail" and "proceed" only decide how the program reads an expiry, so a migration may swap them.
  else if (kind === "checkpoint" && input["onExpiry"] !== "escalate") fields = { ...input, onExpiry: undefined };
  for (const [option, { unhashed }] of options) {
    const value = input[option];
    if (unhashed !== undefined && value !== undefined) fields = { ...fields, [option]: withoutFields(value, unhashed) };
  }
  return digest(atOnce(canonicalFields(fields, hashed)));
}

/** A child's source has the limits of any program, and does not count against the limit of its input. */
function assertInputFits(kind: StepKind, input: JsonRecord, branch: Branch): void {
  const { source } = input;
  const hasProgram = kind === "child" && typeof source === "string";
  assertRecordable(hasProgram ? { ...input, source: "" } : input, `the input of ${kind}`, branch);
  if (!hasProgram) return;
  branch.meter.flatten(source);
  const problem = sizeProblem(source);
  if (problem !== undefined) throw new Halt("L5006", `cannot start the child: ${problem}`);
}

export class Step {
  readonly branch: Branch;
  readonly kind: StepKind;
  readonly name: string;
  readonly input: JsonRecord;
  /** The path of the step's branch, which is empty at the top level of the program. */
  readonly scope: string;
  /** How many earlier steps of this branch have the same kind and name. */
  readonly occurrence: number;
  readonly key: string;
  readonly inputHash: string;
  readonly line: number;
  /** How often the step has started again after a migration dropped (cancelled) it. */
  readonly restarts: number;
  /** The step's latest entry. */
  entry: JournalEntry | undefined;

  /** Looks the step up in the journal, and halts the run if it was recorded with other inputs. */
  constructor(kind: StepKind, { name, input }: Arguments, branch: Branch) {
    if (kind !== "ask" && isInside("once", branch.path)) throw fault("L4028");
    assertInputFits(kind, input, branch);
    const label = `${kind}:${name}`;
    this.branch = branch;
    this.kind = kind;
    this.name = name;
    this.input = input;
    this.scope = branch.path;
    this.occurrence = branch.occurrences.get(label) ?? 0;
    branch.occurrences.set(label, this.occurrence + 1);
    this.key = keyOf(this);
    this.inputHash = hashInput(kind, name, input, branch.walk.steps.signatureOf(kind));
    this.line = branch.at.line;
    const recorded = branch.walk.recorded.get(this.key);
    this.entry = recorded?.dropped ? undefined : recorded;
    this.restarts = (recorded?.restarts ?? 0) + (recorded?.dropped ? 1 : 0);
    // A new step comes after all recorded ones, so later `log` calls are not marked as replayed.
    branch.lastSeq = this.entry?.seq ?? Infinity;
    if (this.entry && this.entry.inputHash !== this.inputHash) throw this.diverged("was recorded with other arguments");
    // After a fatal error, a branch ends as failed even if it is cancelled before this step of a `finally` block.
    if (!this.entry && branch.replaying)
      throw branch.fatal ? CANCELLED : this.diverged("is new in a scope that has already finished");
    branch.walk.trace?.reached.set(this.key, { line: this.line, file: branch.at.imported?.file, input });
  }

  /** The final entry, if there is one. A step that the host refused is not final: a resume tries it again. */
  get settled(): JournalEntry | undefined {
    return this.entry?.state === "settled" && this.entry.status !== "refused" ? this.entry : undefined;
  }

  diverged(reason: string): Halt {
    return new Halt("L5001", `the step ${this.key} ${reason}`, { step: this.key });
  }

  child(branchKey: string): Branch {
    const child = this.branch.child(branchPath(this.key, branchKey));
    child.replaying = this.settled !== undefined;
    return child;
  }

  /**
   * Returns a promise if the step must wait before it starts an effect: after a resume, a step inside a scope waits
   * until all branches have replayed. In a dry walk (`walk.trace` is set), which only inspects the journal, the promise
   * never resolves.
   */
  readyToAct(): Promise<void> | undefined {
    const { walk } = this.branch;
    if (walk.trace && this.branch.cancelled) throw CANCELLED;
    if (walk.trace) return never();
    return this.scope !== "" && walk.recorded.size > 0 ? walk.replayed() : undefined;
  }

  /** The later of the host's time and the branch's, because the clock of a new host may be behind. */
  now(): number {
    return Math.max(this.branch.walk.host.now(), this.branch.time);
  }

  /** Appends a new pending entry. */
  begin(fields: Partial<JournalEntry>): JournalEntry {
    const { walk } = this.branch;
    const { scope, kind, name, occurrence, inputHash, line, restarts } = this;
    const seq = this.entry?.seq ?? walk.takeSeq();
    const entry: JournalEntry = {
      v: 1,
      seq,
      run: walk.run.runId,
      scope,
      kind,
      name,
      occurrence,
      inputHash,
      state: "pending",
      startedAt: this.now(),
      line,
    };
    if (this.branch.inHandler) Object.assign(entry, { inHandler: true });
    const inherited = this.entry?.inherited;
    // Tells the host which branches of a scope start late, which decides the posts that their waits may return.
    const { concurrency } = this.input;
    if (concurrency !== undefined) Object.assign(entry, { external: { concurrency } });
    return this.#append(
      Object.assign(entry, fields, inherited && { inherited }, restarts > 0 ? { restarts } : undefined),
    );
  }

  /** Appends a changed copy of the latest entry. */
  update(fields: Partial<JournalEntry>): JournalEntry {
    return this.#append(Object.assign({}, this.entry, fields));
  }

  settle(fields: Partial<JournalEntry>, endedAt: number): JournalEntry {
    // The standard defines `now()` by `endedAt` alone.
    const wokeAt = this.branch.revision >= 2 && !this.branch.standard ? this.now() : endedAt;
    const entry = this.update({ state: "settled", ...fields, endedAt, ...(wokeAt > endedAt && { wokeAt }) });
    this.branch.walk.open.delete(this.key);
    this.branch.walk.agents.register(entry);
    return entry;
  }

  /**
   * Returns or throws what an entry records. Live and replayed steps both end here, so they cannot differ. For a spawn
   * that a fork repeated, the program sees the parent run's result and time (`inherited`).
   */
  deliver({ status, result, error, endedAt, wokeAt, inherited }: JournalEntry): Value {
    if (status === "cancelled") throw CANCELLED;
    this.branch.advanceClock(inherited?.endedAt ?? endedAt, inherited ? inherited.wokeAt : wokeAt);
    if (status === "failed") throw this.errorFrom(error);
    return this.receive(inherited?.result ?? result ?? null);
  }

  errorFrom(recorded: JournalEntry["error"]): ProgramError {
    const error = new ProgramError(this.receive(recorded ?? null), this.key);
    error.unsupported = (this.kind === "waitUntil" || this.kind === "defer") && recorded?.kind === FATAL_KIND;
    if (this.kind === "participant" && recorded?.code === "L4002") error.fix = OFFLINE_PARTICIPANT_FIX;
    return error;
  }

  /** Returns the program's own copy of a recorded value. */
  receive(value: Json): Json {
    try {
      const copy = atOnce(toResult(value, "result", this.branch));
      this.branch.meter.allocate(atOnce(measure(copy, this.branch)) * SIZE.character);
      return copy;
    } catch (thrown) {
      throw thrown instanceof ProgramError ? new Halt("L5024", undefined, { step: this.key }) : thrown;
    }
  }

  #append(entry: JournalEntry): JournalEntry {
    this.branch.walk.append(entry);
    this.entry = entry;
    return entry;
  }
}
