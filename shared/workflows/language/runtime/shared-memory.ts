/**
 * Limits the combined memory of all workflow programs in one process. A run that is refused memory is stopped and
 * resumed later.
 *
 * Invariants
 * 1. A small program is never refused, whatever the others use.
 * 2. `TOTAL_BYTES` exceeds one run's own limit, so a run that was refused succeeds once others have finished.
 */
const MIB = 1024 * 1024;
/** Each program may use this much without counting against the total (invariant 1). */
const UNCOUNTED_BYTES = 2 * MIB;
const TOTAL_BYTES = 384 * MIB;
/** Extra memory for programs that cannot safely be stopped now (`mayUseReserve`), as during an endpoint call. */
const RESERVE_BYTES = 128 * MIB;

let usedBytes = 0;

/** One program's part of the total. */
export class MemoryShare {
  readonly #mayUseReserve: () => boolean;
  #bytes = UNCOUNTED_BYTES;
  #isReleased = false;

  constructor(mayUseReserve: () => boolean) {
    this.#mayUseReserve = mayUseReserve;
  }

  /** Returns false if there is not enough left. */
  growTo(bytes: number): boolean {
    if (bytes <= this.#bytes) return true;
    const total = usedBytes + bytes - this.#bytes;
    const fits = total <= TOTAL_BYTES || (total <= TOTAL_BYTES + RESERVE_BYTES && this.#mayUseReserve());
    if (!fits || this.#isReleased) return false;
    usedBytes = total;
    this.#bytes = bytes;
    return true;
  }

  release(): void {
    if (!this.#isReleased) usedBytes -= this.#bytes - UNCOUNTED_BYTES;
    this.#isReleased = true;
  }
}
