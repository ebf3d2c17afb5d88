/**
 * Lets the steps of workflow runs wait while the forge or a package registry is down, the forge's token is refused, or a
 * volume is full.
 *
 * Invariants
 * 1. Only a run's step waits. Any other caller is there to read the error.
 * 2. A step is repeated as it would be after a crash, so `exec` never is.
 * 3. Nothing is stored, because the volume may be full. A restarted manager performs the step again, and waits again.
 */
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { CotalError, toCotalError } from "../../../shared/core/contract/errors.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import type { Problem } from "../forge/remotes.ts";
import type { ForgeSettings } from "../forge/settings.ts";
import { type DiskSettings, type DiskUse, measureDisk } from "./disk.ts";
import { isTokenFailure, tokenFileOf, tokenVersion } from "./token.ts";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { isOutage, isRateLimit, withOutageCode } from "./outage.ts";
import type { WaitReason } from "./reasons.ts";
import { SetupError, outageOf } from "./registry.ts";
import type { CheckoutOwner } from "../worktrees/records.ts";
import type { JobRequest } from "../host-api.ts";

/** How often a waiting step looks at the token's file or the volume. That sends no request. */
const CHECK_MS = pollInterval(2000);
/** A forge can also accept the same token again, as when its account is unblocked. */
const SAME_TOKEN_MS = 300_000;

const OUTAGE_BACKOFF = { baseMs: pollInterval(1000), capMs: pollInterval(30_000), jitter: 0.5 };

/** How long one setup or test run waits for a package registry. */
const REGISTRY_WAIT_MS = pollInterval(1_800_000);

type Obstacle = Problem & { readonly reason: WaitReason };
type Waiter = Pick<JobRequest, "owner" | "runActor">;
type Wait = Obstacle & Waiter;
type Settings = DiskSettings &
  ForgeSettings & {
    /** Deletes what is kept only to save time. */
    readonly freeSpace?: () => Promise<void>;
    readonly closing: AbortSignal;
    readonly log: Log;
  };

export class Waits {
  readonly #settings: Settings;
  readonly #current = new Set<Wait>();
  #hasTokenFailed = false;

  constructor(settings: Settings) {
    this.#settings = settings;
  }

  disk(): DiskUse {
    return measureDisk(this.#settings);
  }

  count(reason: WaitReason): number {
    return [...this.#current].filter((wait) => wait.reason === reason).length;
  }

  /** Says what the steps of a run are waiting for. */
  ofRun(owner: string, run: string): Problem[] {
    const own = [...this.#current].filter((wait) => wait.owner === owner && wait.runActor === runActor(run));
    return own.map(({ message, next }) => ({ message, next }));
  }

  /** For `cotal doctor`. */
  forgeProblems(): Problem[] {
    return [...this.#problems("token"), ...this.#problems("forge"), ...this.#problems("registry")];
  }

  #problems(reason: WaitReason): Problem[] {
    const first = [...this.#current].find((wait) => wait.reason === reason);
    if (first === undefined) return [];
    const count = this.count(reason);
    const steps = count === 1 ? "1 step of a run waits" : `${count} steps of runs wait`;
    return [{ message: `${steps}, because ${first.message}`, next: first.next }];
  }

  /** Performs a step. If it `startsWork`, it does not begin while a volume is full. */
  async perform<T>(
    request: JobRequest,
    startsWork: boolean,
    cancelled: AbortSignal,
    step: () => Promise<T>,
  ): Promise<T> {
    if (request.step.kind === "exec") return step();
    const mayWait = request.runActor !== undefined;
    const signal = AbortSignal.any([cancelled, this.#settings.closing]);
    if (mayWait && startsWork) await this.#waitForSpace(request, signal);
    for (let retries = 0; ; retries += 1) {
      const version = tokenVersion(this.#settings);
      try {
        return await step();
      } catch (thrown) {
        if (signal.aborted) throw thrown;
        const needsToken = tokenFileOf(this.#settings) !== undefined && isTokenFailure(thrown);
        this.#hasTokenFailed ||= needsToken;
        if (!mayWait) throw needsToken ? thrown : this.#withDiskProblem(withOutageCode(thrown));
        if (needsToken) await this.#waitForToken(request, thrown, version, signal);
        else if (isOutage(thrown) || isRateLimit(thrown)) await this.#waitForForge(request, thrown, retries, signal);
        else if (!(await this.#waitForSpace(request, signal))) throw thrown;
      }
    }
  }

  /**
   * Repeats `attempt` while `outageIn` finds a registry's outage in its result, if the checkout belongs to a run. After
   * `REGISTRY_WAIT_MS`, it returns the last result.
   */
  async untilRegistryAnswers<T>(
    { owner, run }: CheckoutOwner,
    cancelled: AbortSignal | undefined,
    attempt: () => Promise<T>,
    outageIn: (result: T) => string | undefined,
  ): Promise<T> {
    let result = await attempt();
    if (owner === undefined || run === undefined) return result;
    const signal = AbortSignal.any([this.#settings.closing, ...(cancelled === undefined ? [] : [cancelled])]);
    const endsAt = performance.now() + REGISTRY_WAIT_MS;
    for (let retries = 0; performance.now() < endsAt; retries += 1) {
      const outage = outageIn(result);
      if (outage === undefined) break;
      const obstacle: Obstacle = {
        reason: "registry",
        message: `a package registry was unavailable at the last attempt: ${outage}`,
        next: "check the registry and the network; the work continues by itself if it answers within 30 minutes",
      };
      // A package manager can take minutes to fail, and `cotal doctor` must report the outage meanwhile.
      await this.#wait({ owner, runActor: runActor(run) }, obstacle, signal, async () => {
        await pause(backoffDelay(OUTAGE_BACKOFF, retries), signal);
        if (!signal.aborted) result = await attempt();
      });
    }
    return result;
  }

  /** Like `untilRegistryAnswers`, for a setup that throws a `SetupError`. */
  async retryingSetup<T>(
    checkout: CheckoutOwner,
    signal: AbortSignal | undefined,
    setUp: () => Promise<T>,
  ): Promise<T> {
    const attempt = (): Promise<T | SetupError> =>
      setUp().catch((thrown: unknown) => {
        if (thrown instanceof SetupError) return thrown;
        throw thrown;
      });
    const result = await this.untilRegistryAnswers(checkout, signal, attempt, outageOf);
    if (result instanceof SetupError) throw result;
    return result;
  }

  /** Like `pause`, but ends early if the token is replaced. With `untilFailure`, also if a step finds it refused. */
  async pauseWithToken(ms: number, version: string, signal: AbortSignal, untilFailure = false): Promise<void> {
    if (untilFailure) this.#hasTokenFailed = false;
    const endsAt = performance.now() + ms;
    const isOver = (): boolean =>
      performance.now() >= endsAt || tokenVersion(this.#settings) !== version || (untilFailure && this.#hasTokenFailed);
    while (!signal.aborted && !isOver()) await pause(CHECK_MS, signal);
  }

  #waitForForge(request: JobRequest, thrown: unknown, retries: number, signal: AbortSignal): Promise<void> {
    const obstacle: Obstacle = {
      reason: "forge",
      message: `the forge is unavailable: ${toCotalError(thrown).message}`,
      next: "check the forge and the network; the work then continues by itself",
    };
    return this.#wait(request, obstacle, signal, () => pause(backoffDelay(OUTAGE_BACKOFF, retries), signal));
  }

  #waitForToken(request: JobRequest, thrown: unknown, version: string, signal: AbortSignal): Promise<void> {
    const { repository, forgeTokenFile } = this.#settings;
    const obstacle: Obstacle = {
      reason: "token",
      message: `the token for ${repository} does not work: ${toCotalError(thrown).message}`,
      next: `put a valid token in ${forgeTokenFile}, with mode 600; the work then continues by itself`,
    };
    return this.#wait(request, obstacle, signal, () => this.pauseWithToken(SAME_TOKEN_MS, version, signal));
  }

  /** Returns false at once if no volume is full. */
  async #waitForSpace(request: JobRequest, signal: AbortSignal): Promise<boolean> {
    const [problem] = this.disk().problems;
    if (problem === undefined) return false;
    await this.#wait(request, { ...problem, reason: "disk" }, signal, async () => {
      while (!signal.aborted && this.disk().problems.length > 0) {
        await this.#settings.freeSpace?.();
        await pause(CHECK_MS, signal);
      }
    });
    return true;
  }

  async #wait(request: Waiter, obstacle: Obstacle, signal: AbortSignal, until: () => Promise<void>): Promise<void> {
    const wait: Wait = { ...obstacle, owner: request.owner, runActor: request.runActor };
    if (this.count(obstacle.reason) === 0)
      this.#settings.log.warn("Steps of workflow runs are waiting", { problem: obstacle.message });
    this.#current.add(wait);
    await until().finally(() => this.#current.delete(wait));
    signal.throwIfAborted();
  }

  /** Programs report a full volume in many ways, such as a bare `ENOSPC`. */
  #withDiskProblem(thrown: unknown): unknown {
    const [problem] = this.disk().problems;
    if (problem === undefined) return thrown;
    const { code, message } = toCotalError(thrown);
    return new CotalError(code, `${message} (${problem.message})`, { next: problem.next });
  }
}
