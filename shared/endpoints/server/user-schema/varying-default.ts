/**
 * Detects defaults such as `.default(() => randomUUID())`. Zod publishes one sample of them, which would change the
 * contract at every start. It does not reveal whether a default is a function, so this compares several samples.
 */
import { isDeepStrictEqual } from "node:util";

const SAMPLES = 16;
/** Differs from the present in every field, from the year to the millisecond. */
const CLOCK_SHIFT_MS = 400 * 86_400_000 + 3_661_001;

export function isVarying(sample: () => unknown): boolean {
  const before = Date.now();
  const first = sample();
  // `.default(Date.now)` holds the real function, so a shifted clock would not affect it.
  if (typeof first === "number" && first >= before && first <= Date.now()) return true;
  const later = withShiftedClock(() => Array.from({ length: SAMPLES }, sample));
  return later.some((value) => !isDeepStrictEqual(value, first));
}

/** `run` is synchronous, so no other code sees the replaced `Date`. */
function withShiftedClock<T>(run: () => T): T {
  const RealDate = Date;
  const now = (): number => RealDate.now() + CLOCK_SHIFT_MS;
  const shifted = new Proxy(RealDate, {
    construct: (target, args) => Reflect.construct(target, args.length === 0 ? [now()] : args) as Date,
    get: (target, name): unknown => (name === "now" ? now : Reflect.get(target, name)),
  });
  Reflect.set(globalThis, "Date", shifted);
  try {
    return run();
  } finally {
    Reflect.set(globalThis, "Date", RealDate);
  }
}
