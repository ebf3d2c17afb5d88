/**
 * Chooses the logins to decide when more arrive than can be answered in time, as after a broker has restarted.
 *
 * The broker waits two seconds for each answer. If hundreds of logins shared the processor, all would be late and their
 * clients would try again, so nobody would ever get in. In arrival order, each would also be nearly late before it began.
 *
 * Invariants
 * 1. Only a few logins are decided at once, and the newest is next.
 * 2. A login that has used up half of its time while waiting is refused.
 * 3. A login that is late no longer occupies a slot, so reads that never return cannot block the others.
 */

const SLOTS = 64;

export type LoginSlot = { readonly waitedMs: number; readonly leave: () => void };

type QueueOptions = {
  /** The maximum number of logins that are waiting or being decided. */
  readonly capacity: number;
  /** The time allowed for a decision. */
  readonly answerMs: number;
};

type Waiter = { readonly since: number; readonly resolve: (slot: LoginSlot | undefined) => void };

export class LoginQueue {
  readonly #options: QueueOptions;
  /** Oldest first. */
  readonly #waiting: Waiter[] = [];
  #occupiedSlots = 0;
  /** Includes late logins, which have no slot. */
  #deciding = 0;

  constructor(options: QueueOptions) {
    this.#options = options;
  }

  /** Resolves with `undefined` if the login must be refused. */
  enter(): Promise<LoginSlot | undefined> {
    if (this.#deciding + this.#waiting.length >= this.#options.capacity) return Promise.resolve(undefined);
    if (this.#occupiedSlots < SLOTS) return Promise.resolve(this.#occupy(0));
    return new Promise((resolve) => void this.#waiting.push({ since: performance.now(), resolve }));
  }

  #occupy(waitedMs: number): LoginSlot {
    this.#occupiedSlots += 1;
    this.#deciding += 1;
    let isOccupied = true;
    const vacate = (): void => {
      if (!isOccupied) return;
      isOccupied = false;
      this.#occupiedSlots -= 1;
      this.#admitNext();
    };
    const timer = setTimeout(vacate, this.#options.answerMs - waitedMs).unref();
    const leave = (): void => {
      clearTimeout(timer);
      this.#deciding -= 1;
      vacate();
    };
    return { waitedMs, leave };
  }

  #admitNext(): void {
    const now = performance.now();
    const firstInTime = this.#waiting.findIndex(({ since }) => now - since < this.#options.answerMs / 2);
    const overdue = this.#waiting.splice(0, firstInTime === -1 ? this.#waiting.length : firstInTime);
    for (const { resolve } of overdue) resolve(undefined);
    const newest = this.#waiting.pop();
    newest?.resolve(this.#occupy(now - newest.since));
  }
}
