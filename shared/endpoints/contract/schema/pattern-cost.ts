/** Estimates the work of an RE2 program from the program alone, because its real work depends on its state cache. */
import type { RE2Set } from "re2js";

type Program = RE2Set["prog"];
type Instruction = {
  readonly op: number;
  readonly out: number;
  readonly arg: number;
  readonly runes: ArrayLike<number>;
};

/** Constants that re2js does not export. Every code from `Rune` upwards consumes a character. */
const Op = { AltMatch: 2, EmptyWidth: 4, Fail: 5, Match: 6, Rune: 8 };
const BEGIN_TEXT = 4;

/**
 * Counts the instructions that can run at several offsets of a text. The others, such as nearly all of
 * `^[a-z]{1,255}$`, run at most once in a match.
 */
export function repeatedInstructions(program: Program): number {
  const offsets = new Map<number, number>();
  // `Infinity` stands for several offsets.
  const pending = [{ at: program.start, offset: Infinity }];
  for (const { at, offset: reached } of pending) {
    const known = offsets.get(at);
    if (known === reached || known === Infinity) continue;
    const offset = known === undefined ? reached : Infinity;
    offsets.set(at, offset);
    const { op, out, arg } = program.getInst(at) as Instruction;
    if (op === Op.Fail || op === Op.Match) continue;
    if (op <= Op.AltMatch) pending.push({ at: arg, offset });
    const isAnchor = op === Op.EmptyWidth && (arg & BEGIN_TEXT) !== 0;
    pending.push({ at: out, offset: isAnchor ? 0 : offset + Number(op >= Op.Rune) });
  }
  return [...offsets.values()].filter((offset) => offset === Infinity).length;
}

/** Returns work units (`meter.ts`). */
export function compileWork(program: Program, source: string, ignoreCase: boolean): number {
  const ranges = (program.inst as Instruction[]).reduce((sum, { runes }) => sum + runes.length, 0);
  const properties = source.match(/\\p/gi)?.length ?? 0;
  // To ignore case, RE2 visits every character of a range. These ranges can span most of Unicode.
  const wideRanges = ignoreCase ? (source.match(/-(?:\\u|[^ -~])|\\S/g)?.length ?? 0) : 0;
  return 500 + 10 * (source.length + program.numInst()) + (ranges >>> 4) + 400 * properties + 20_000 * wideRanges;
}
