/**
 * Drives RE2's matcher one character at a time, because its own loop cannot be paused. It uses members of re2js that
 * are not public, so the tests that compare patterns with Node's must pass after every upgrade.
 *
 * Invariant: it reads the input exactly as RE2's loop does, because recorded runs were charged for those reads.
 */
import type { RE2JS } from "re2js";
import type { Meter } from "../../runtime/meter.ts";
import type { Work } from "../../runtime/work.ts";

/** RE2's constants. */
const UNANCHORED = 0;
const ANCHORED = 1;
const NEVER_MATCHES = -1;
export const END_OF_TEXT = -8;

type Input = {
  step(position: number): number;
  context(position: number): number;
  index(prefix: string, position: number): number;
};

type Threads = { readonly mainThreads: number; isEmpty(): boolean; clear(): void };

type Machine = {
  readonly re2: { readonly cond: number; readonly prefix: string; readonly prefixRune: number };
  readonly prog: { readonly start: number };
  readonly q0: Threads;
  readonly q1: Threads;
  readonly matchcap: Int32Array;
  matched: boolean;
  add(threads: Threads, instruction: number, at: number, captures: Int32Array, offset: number, flags: number): void;
  step(from: Threads, to: Threads, at: number, next: number, character: number, flags: number, anchor: number): void;
  submatches(): number[];
};

/** Returns the start and end of each group. An anchored search starts at position 0, and any other at 1. */
export function* findMatch(
  compiled: RE2JS,
  groups: number,
  input: Input,
  isAnchored: boolean,
  meter: Meter,
): Work<number[] | undefined> {
  const re2 = compiled.re2();
  // This search fails without reading anything, and leaves a prepared machine in RE2's pool.
  re2.doExecuteNFA(input, 1, ANCHORED, groups * 2 + 2);
  const machine = re2.get() as Machine;
  machine.matched = false;
  if (machine.re2.cond !== NEVER_MATCHES) yield* scan(machine, input, isAnchored, meter);
  machine.q0.clear();
  machine.q1.clear();
  re2.put(machine);
  return machine.matched ? machine.submatches() : undefined;
}

function* scan(machine: Machine, input: Input, isAnchored: boolean, meter: Meter): Work<void> {
  const { prefix, prefixRune } = machine.re2;
  let { q0: threads, q1: nextThreads } = machine;
  let at = isAnchored ? 0 : 1;
  // Each is a character times 8, plus its width.
  let current = input.step(at);
  let next = current === END_OF_TEXT ? current : input.step(at + (current & 7));
  let flags = input.context(at);
  for (;;) {
    const mayStart = !machine.matched && (!isAnchored || at === 0);
    if (threads.mainThreads === 0 && !mayStart) return;
    if (threads.isEmpty() && prefix !== "" && next >> 3 !== prefixRune) {
      const distance = input.index(prefix, at);
      if (distance < 0) return;
      at += distance;
      current = input.step(at);
      next = input.step(at + (current & 7));
      flags = input.context(at);
    }
    if (mayStart) {
      machine.matchcap[0] = at;
      machine.add(threads, machine.prog.start, at, machine.matchcap, 0, flags);
    }
    const end = at + (current & 7);
    flags = input.context(end);
    machine.step(threads, nextThreads, at, end, current >> 3, flags, UNANCHORED);
    if (current === END_OF_TEXT) return;
    at = end;
    current = next;
    if (current !== END_OF_TEXT) next = input.step(at + (current & 7));
    [threads, nextThreads] = [nextThreads, threads];
    if (meter.isDue()) yield;
  }
}
