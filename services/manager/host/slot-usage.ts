/**
 * Counts a manager's slots at one moment.
 *
 * A run has a share of slots: what it has reserved, or one for each of its agents. It holds its whole share while one
 * of its agents runs, and none while all are on standby. Its agents therefore never wait for each other.
 */

/** An agent on this manager. */
export type Occupant = {
  readonly run: string | undefined;
  readonly isOnStandby: boolean;
  /** Whether it is part of its run's share even on standby. One that a program has put on standby is not. */
  readonly sharesSlotsOfRun?: boolean;
  /** Set while it waits to leave its standby. `since` decides its place in the queue. */
  readonly wake?: { readonly agentId: string; readonly since: number } | undefined;
};

type RunUsage = { present: number; running: number; inShare: number; reserved: number };

export class SlotUsage {
  /** Negative if the manager is over its capacity. */
  readonly free: number;
  readonly #capacity: number;
  readonly #runs = new Map<string, RunUsage>();

  constructor(capacity: number, occupants: readonly Occupant[], reservations: ReadonlyMap<string, number>) {
    this.#capacity = capacity;
    for (const [run, reserved] of reservations) this.#runs.set(run, { ...this.of(run), reserved });
    for (const { run, isOnStandby, sharesSlotsOfRun } of occupants) {
      if (run === undefined) continue;
      const usage = this.of(run);
      usage.present += 1;
      if (!isOnStandby) usage.running += 1;
      if (!isOnStandby || sharesSlotsOfRun === true) usage.inShare += 1;
      this.#runs.set(run, usage);
    }
    const withoutRun = occupants.filter(({ run, isOnStandby }) => run === undefined && !isOnStandby).length;
    this.free = [...this.#runs.keys()].reduce((free, run) => free - this.held(run), capacity - withoutRun);
  }

  of(run: string | undefined): RunUsage {
    return (run === undefined ? undefined : this.#runs.get(run)) ?? { present: 0, running: 0, inShare: 0, reserved: 0 };
  }

  held(run: string | undefined): number {
    const { present, running, inShare, reserved } = this.of(run);
    return present > 0 && running === 0 ? 0 : Math.max(inShare, reserved);
  }

  /** How many free slots the run takes when one of its agents leaves standby. */
  neededToWake(run: string | undefined): number {
    const { running, inShare, reserved } = this.of(run);
    return running > 0 ? 0 : Math.max(1, Math.min(Math.max(inShare, reserved), this.#capacity));
  }

  /** How many free slots the run takes when it starts another agent. */
  neededToSpawn(run: string | undefined): number {
    const { inShare, reserved } = this.of(run);
    return Math.max(inShare + 1, Math.min(reserved, this.#capacity)) - this.held(run);
  }
}
