/** A description of a value that JSON schemas and TypeScript types share, and the rules by which it may change. */

/** The variants of a union are merged: it has the types of all of them, and requires the fields that all require. */
export type Shape = {
  /** Equal for the same type of one version, so that a recursive type is compared once. */
  readonly id: string;
  readonly describe: () => Description;
};

export type Description = {
  /** Such as `string`, `null`, `object`, `any`, `Promise`, or a constant in JSON. */
  readonly types: ReadonlySet<string>;
  /** By step: `.NAME` for a field, `.*` for any other field, `[]` for an element, `(0)` for an argument, `()` for a result. */
  readonly parts: ReadonlyMap<string, Part>;
};

export type Part = { readonly shape: Shape; readonly isRequired: boolean };

/** Whether a user's program receives the value or supplies it. For an exported type on its own, that is unknown. */
export type Direction = "output" | "input" | "unknown";

/** A public value of one version. */
export type Contract = { readonly name: string; readonly shape: Shape; readonly direction: Direction };

export const OTHER_FIELDS = ".*";

/** Each variant's parts, with what the source format knows about their types. */
export type Variant<T> = ReadonlyMap<string, { readonly types: readonly T[]; readonly isRequired: boolean }>;

export function mergeVariants<T>(variants: readonly Variant<T>[], shapeOf: (types: T[]) => Shape): Map<string, Part> {
  const steps = new Set(variants.flatMap((variant) => [...variant.keys()]));
  const partAt = (step: string): Part => ({
    shape: shapeOf(variants.flatMap((variant) => variant.get(step)?.types ?? [])),
    isRequired: variants.every((variant) => variant.get(step)?.isRequired === true),
  });
  return new Map([...steps].map((step) => [step, partAt(step)]));
}

const isConstant = (type: string) => /^(?:["\d-]|true$|false$)/.test(type);
const baseOf = (type: string) => (isConstant(type) ? typeof JSON.parse(type) : type);
const allows = (types: ReadonlySet<string>, type: string) => [type, baseOf(type), "any"].some((one) => types.has(one));

/** An output may gain a constant, such as a state, but no other type. No value may lose a constant. */
function* changedTypes(released: ReadonlySet<string>, current: ReadonlySet<string>, direction: Direction) {
  const releasedBases = new Set([...released].map(baseOf));
  if (direction === "output") {
    for (const type of new Set([...current].map(baseOf))) if (!allows(releasedBases, type)) yield `can now be ${type}`;
  }
  for (const type of released) {
    const isNeeded = direction === "input" || isConstant(type);
    if (isNeeded && !allows(current, type)) yield `can no longer be ${type}`;
  }
}

function directionOf(step: string, parent: Direction): Direction {
  const isArgument = /^\(\d/.test(step);
  if (!isArgument || parent === "unknown") return parent;
  return parent === "output" ? "input" : "output";
}

type Pair = { path: string; released: Shape; current: Shape; direction: Direction; depth: number };

/** A generic type can have parts without end. */
const MAX_DEPTH = 12;

/** Returns the pair's own breaking changes, and the pairs of its parts. */
function comparePair({ path, direction, depth, ...shapes }: Pair) {
  const [released, current] = [shapes.released.describe(), shapes.current.describe()];
  const changes = [...changedTypes(released.types, current.types, direction)].map((change) => `${path} ${change}`);
  const pairs: Pair[] = [];
  if (released.types.has("any") || current.types.has("any")) return { changes, pairs };
  for (const step of new Set([...released.parts.keys(), ...current.parts.keys()])) {
    const [before, now] = [released.parts.get(step), current.parts.get(step)];
    const part = { path: path + step, direction: directionOf(step, direction), depth: depth + 1 };
    const [wasRequired, isRequired] = [before?.isRequired === true, now?.isRequired === true];
    if (part.direction === "input" && isRequired && !wasRequired) changes.push(`${part.path} is now required`);
    if (before === undefined) continue;
    if (now === undefined) {
      // An object may come to list its fields, or to have no others.
      if (step !== OTHER_FIELDS) changes.push(`${part.path} is gone`);
      continue;
    }
    if (part.direction === "output" && wasRequired && !isRequired) changes.push(`${part.path} can now be missing`);
    if (depth < MAX_DEPTH) pairs.push({ ...part, released: before.shape, current: now.shape });
  }
  return { changes, pairs };
}

/** Lists what would break a program that was written for `released`. A shared type is named by its shortest path. */
export function breakingTypeChanges(released: readonly Contract[], current: readonly Contract[]): string[] {
  const changes: string[] = [];
  const queue: Pair[] = [];
  for (const { name: path, shape, direction } of released) {
    const now = current.find(({ name }) => name === path);
    if (now === undefined) changes.push(`${path} is gone`);
    else queue.push({ path, released: shape, current: now.shape, direction, depth: 0 });
  }
  const compared = new Set<string>();
  for (const pair of queue) {
    const key = [pair.released.id, pair.current.id, pair.direction].join(" ");
    if (compared.has(key)) continue;
    const found = comparePair(pair);
    // Every field of a plain type, such as a string, is reported on its own.
    if (found.pairs.length > 0) compared.add(key);
    changes.push(...found.changes);
    queue.push(...found.pairs);
  }
  return changes.sort();
}

/** Only the SDK creates these, and every release adds methods to them. */
const CLIENTS = new Set(["Session", "Agents", "Runs"]);

/** Lists the new fields that break a program which creates a value of an exported type, as its own tests do. */
export function newRequiredFields(released: readonly Contract[], current: readonly Contract[]): string[] {
  const types = released.filter(({ name, direction }) => direction === "unknown" && !CLIENTS.has(name.split(" ")[2]));
  return types.flatMap(({ name, shape }) => {
    const before = shape.describe().parts;
    const now = current.find((each) => each.name === name)?.shape.describe().parts ?? [];
    const isNew = (step: string) => step.startsWith(".") && before.get(step)?.isRequired !== true;
    return [...now].flatMap(([step, { isRequired }]) =>
      isRequired && isNew(step) ? `${name}${step} is now required` : [],
    );
  });
}
