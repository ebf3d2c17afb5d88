/** Generates pure programs, and checks that the workflow engine and Node compute the same values for them. */
import { deepStrictEqual } from "node:assert";
import { compileFunction } from "node:vm";
import { compile } from "../../../shared/application/language.ts";
import { resolvePins } from "../../../shared/workflows/language/index.ts";
import { Meter } from "../../../shared/workflows/language/runtime/meter.ts";
import { Fn } from "../../../shared/workflows/language/runtime/values.ts";
import { START } from "../../../shared/workflows/language/syntax/tree.ts";
import { type SeededRandom, seeded } from "../../support/random/seeded.ts";

const words = (text: string): string[] => text.split(" ");

/** `@name` stands for one of that name's forms. At the depth limit, only `leaves` are used. */
const GRAMMAR: Record<string, { leaves: string[]; forms?: string[] }> = {
  arithmetic: { leaves: words("- * / % ** & | ^ << >> >>>") },
  comparison: { leaves: words("=== !== == != < <= > >=") },
  logical: { leaves: words("&& || ??") },
  small: { leaves: words("0 1 2 3") },
  target: { leaves: words("p q r.x r.y r[s]") },
  search: { leaves: words("includes indexOf lastIndexOf") },
  test: { leaves: words("find findIndex findLast findLastIndex some every forEach") },
  edit: { leaves: words("trim trimStart trimEnd toLowerCase toUpperCase") },
  math: { leaves: words("abs ceil floor round sign sqrt trunc max min pow hypot") },
  unit: { leaves: words("FullYear Month Date Hours UTCMinutes Seconds UTCMilliseconds") },
  type: { leaves: words("Error TypeError RangeError Array Object Set Map Date RegExp") },
  pattern: {
    leaves: [
      "g",
      ...words(String.raw`/a/ /x|,/gi /(\w)(\d)?/g /^\s*|\s*$/g /(?<first>.)\b/u /[^a-z]+?/y /(?:(a)|(.))+/s`),
    ],
  },
  set: {
    leaves: ["set", "new Set(@array)"],
    forms: [
      "new Set(@string)",
      "set.add(@any)",
      "@set.union(@set)",
      "@set.intersection(@set)",
      "@set.difference(@set)",
    ],
  },
  map: {
    leaves: ["table", "new Map(Object.entries(@record))"],
    forms: ["table.set(@any, @any)", "new Map(@map)", "new Map(@array.entries())", "structuredClone(@map)"],
  },
  date: { leaves: ["date", "new Date(@number)", "new Date(2024, @any, @any)", 'new Date("2024-02-29T12:00")'] },
  error: { leaves: ["new Error(@any)", "TypeError(@string)", "new RangeError(@any, { cause: @any })"] },
  object: { leaves: words("@array @record @set @map @date @error @pattern") },
  iterator: { leaves: words("@set.values() @map.keys() @map.values() @array.keys() @array.values()") },
  iterable: { leaves: words("@set @iterator @iterator") },
  number: {
    leaves: words("n n 0 (-0) 1 2 (-1) (-3) 2.5 1e21 0xff NaN Infinity"),
    forms: [
      "(@any @arithmetic @any)",
      "(@number + @number)",
      "(-@any)",
      "(+@any)",
      "(~@any)",
      "(n++)",
      "(--n)",
      "(@target--)",
      "(++@target)",
      "(@target @arithmetic= @any)",
      "@array.length",
      "@string.length",
      "@array.push(@any, @any)",
      "@array.unshift(@any)",
      "Math.@math(@any, @any)",
      "Number(@any)",
      "Number(@array)",
      "parseInt(@any, @any)",
      "parseFloat(@any)",
      "@set.size",
      "@date.get@unit()",
      "@date.set@unit(@any)",
      "(@date - @date)",
      "@string.search(@pattern)",
      "@string.charCodeAt(@any)",
      "g.lastIndex",
      "(g.lastIndex = @small)",
    ],
  },
  string: {
    leaves: ["s", '""', '"x"', '"y"', '" aXb,a "', '"12"', '"a"', '"é😀"', '"[$&$$$`$\'$1]"'],
    forms: [
      "(@string + @any)",
      "`<${@any}|${@any}>`",
      "(typeof @any)",
      "(typeof f)",
      "(typeof @array)",
      "@string.@edit()",
      "@string.slice(@any, @any)",
      "@string.substring(@any, @any)",
      "@string.charAt(@any)",
      "@string.repeat(@small)",
      "@string.padStart(7, @any)",
      "@string.padEnd(@small)",
      "@string.concat(@any, @any)",
      "@string.replace(@any, @any).slice(0, 40)",
      "@string.replaceAll(@string, @string).slice(0, 40)",
      "@string.slice(0, 4).replaceAll(@string, (p, n) => @any)",
      "@array.join(@any).slice(0, 40)",
      "(@number).toFixed(@small)",
      "(@number).toString(@small + 9)",
      "(@number).toPrecision(@small + 1)",
      "String(@any)",
      "`${@few}${@error}`.slice(0, 40)",
      "(@date + @any)",
      "@error.message",
      "JSON.stringify([@object, @any], null, @any).slice(0, 60)",
      "JSON.stringify(@record, @array).slice(0, 40)",
      "JSON.stringify(@record, (s, p) => (s === '' ? p : @any)).slice(0, 40)",
      "encodeURIComponent(@string.toWellFormed()).slice(0, 40)",
      "@string.substr(@any, @any)",
      "@string.replace(@pattern, @string).slice(0, 40)",
      "@string.slice(0, 4).replace(@pattern, (p, q) => @any).slice(0, 40)",
    ],
  },
  any: {
    leaves: words("p q p q null undefined true false @number @string @number @string"),
    forms: [
      "@number",
      "@number",
      "@number",
      "@string",
      "@string",
      "@string",
      "(@any + @any)",
      "(@any @comparison @any)",
      "(@any @logical @any)",
      "(!@any)",
      "(@any ? @any : @any)",
      "(@target = @any)",
      "(@target @logical= @any)",
      "(n += @number)",
      "emit(@any)",
      "f(@any)",
      "f(...@array)",
      "@record.x",
      "@record[@any]",
      "@array[@number]",
      "@string[@number]",
      "r.absent?.[@any].deep(@any)",
      "r.absent?.(@any)",
      "(@any ? null : @string)?.at(@any)",
      "@array.at(@any)",
      "@array.@search(@any)",
      "@array.@search(@any, @any)",
      "@string.@search(@any, @any)",
      "@string.startsWith(@any)",
      "@string.endsWith(@string, @any)",
      "@few.@test((p, n) => @any)",
      "@few.@test((p, n, all) => emit(p) === all.pop())",
      "@few.reduce((p, q, n) => @any, @any)",
      "[@any, ...@few].reduce((p, q) => @any)",
      "@array.pop()",
      "@array.shift()",
      "(@array === a)",
      "((p, q = p, ...a) => @any)(@any, ...@array)",
      "(() => { @statement if (@any) { return @any; } @statement })()",
      "(() => { try { @throwing return @any; } catch { return @any; } finally { if (@any) { return 7; } } })()",
      "(function again(left) { return left > 0 ? again(left - 1) : @any; })(@small * 9)",
      "(@object instanceof @type)",
      "(@any in @record)",
      "(@small in @array)",
      "(delete r[@any])",
      "(@few == @any)",
      "(void @any)",
      "(@any, @any)",
      "Boolean(@any)",
      "Number.isInteger(@any)",
      "Object.is(@any, @any)",
      "Object.hasOwn(@record, @any)",
      "Array.isArray(@object)",
      "@set.has(@any)",
      "@set.delete(@any)",
      "@map.get(@any)",
      "@iterator.next().value",
      "@date.toJSON()",
      "@pattern.test(@any)",
      "@pattern.exec(@any)?.index",
      "@string.match(@pattern)?.groups?.first",
      "@few.reduceRight((p, q, n) => @any, @any)",
      "({ method({ x: p = 4, ...r }) { return @any; } }).method(@record)",
    ],
  },
  few: { leaves: ["@array.slice(0, 4)"] },
  array: {
    leaves: ["a", "a", "[]", "[@any, @any, @any]"],
    forms: [
      "[@any, ...@array, @any]",
      "[...@string]",
      "@few.map((p, n) => @any)",
      "@few.filter((p) => @any)",
      "@few.flatMap((p) => (@any ? @few : p))",
      "@array.slice(@any, @any)",
      "@array.concat(@array, @any)",
      "@array.toReversed()",
      "[@array, [@any, @array]].flat(2)",
      "@array.splice(@any)",
      "@array.splice()",
      "@array.splice(@any, @any, @any)",
      "@string.split(@any)",
      "@string.split(@string, @any)",
      "@string.split(@pattern, @any)",
      "[...(@string.match(@pattern) ?? [])]",
      "[...@string.matchAll(g)].flat()",
      "[...@iterable]",
      "[...@map].flat()",
      "Array.from({ length: @small }, (p, n) => @any)",
      "Array.from(@iterable)",
      "Array(@small).fill(@any)",
      "Object.keys(@object)",
      "Object.values(@record)",
      "JSON.parse(JSON.stringify(@array))",
      "@array.sort()",
      "@array.toSorted((x, y) => `${y}`.length - `${x}`.length)",
      "@array.reverse()",
      "@array.fill(@any, @any)",
      "@array.toSpliced(@any, @any, @any)",
    ],
  },
  record: {
    leaves: ["r", "({ x: @any, p })"],
    forms: [
      "({ y: @any, ...@record, x: @any })",
      "({ 1: @any, ...@any, ...@array })",
      '({ x: @any, "x": @any, 0x10: q })',
      "({ [@any]: @any, [`k${@small}`]: @any })",
      "Object.fromEntries(@map)",
      "Object.assign(@record, @record, @any)",
      "structuredClone(@record)",
    ],
  },
  throwing: { leaves: ["@statement if (@any) { throw @any; } @statement"] },
  loopBody: {
    leaves: [
      "@statement",
      "if (@any) { continue; } @statement",
      "@statement if (@any) { break; }",
      "try { if (@any) { break; } continue; } finally { @statement }",
      "switch (@small) { case 1: continue; case 2: break; } @statement",
    ],
  },
  statement: {
    leaves: ["emit(@any);", "@target = @any;"],
    forms: [
      "emit(@any);",
      "emit(@any);",
      "emit(@array);",
      "emit(@record);",
      "emit([@array, [[@any]]].flat(@any));",
      "s = @string.slice(0, 9);",
      "a = @few;",
      "a[0] = @any;",
      "a.length = a.length >> 1;",
      "[@target, , @target = @any, ...a] = @few;",
      "({ x: @target, y: @target = @any, ...r } = @record);",
      "{ const whole = [@record, @string]; { let [{ x: p = 1 }, [q]] = whole; @statement } }",
      "{ let p, q = 5; @statement @statement }",
      "{ emit(hoisted(@any)); function hoisted(p) { return @any; } }",
      "if (@any) { @statement } else if (@any) { @statement } else { @statement }",
      "for (let i = 0; i < @small; i++) { later.push(() => i); @loopBody }",
      "for (let i = 0, get = () => i; ; later.push(get, () => i)) { if (i++ > 1) { break; } @loopBody }",
      "for (const item of @few) { later.push(() => item); @loopBody }",
      "for (@target of @string.slice(0, 3)) { @loopBody }",
      "{ let left = @small; while (left-- > 0) { @loopBody } }",
      "switch (@any) { case @any: case p: @statement break; default: @statement break; case @any: @statement }",
      "if (@any) emit(@any); else emit(@any);",
      "{ const copy = { ...@record }; for (const key in copy) { emit(key); delete copy?.y; } }",
      "{ (() => { outer: for (const i of [1, 2]) { for (const j of [1, 2]) { try { if (@any) continue outer; switch (@small) { case 1: break outer; } } finally { emit(i + j); } } } })(); }",
      "switch (@small) { case 0: emit(0); default: @statement case 1: emit(1); break; case 2: emit(2); }",
      "{ (() => { emit(early); for (var i = 0; i < 2; i++) { var early = @any; later.push(() => i); } var early; emit(early); })(); }",
      "{ const outer = @any\n { const Symbol = outer\n let RegExp = Symbol\n emit(RegExp)\n } }",
      "{ class A { static n = @any; x = @any; get(y) { return this.x + y; } toJSON() { return this.x; } } class B extends A { get() { return super.get(@any); } } emit([new B().get(), B.n, new B() instanceof A, JSON.stringify(new B())]); }",
      "{ class Failure extends Error { constructor(text) { super(text); this.name = 'Failure'; } } const error = new Failure(@any); emit([`${error}`, error instanceof Error, Object.keys(error)]); }",
      "{ const own = { x: @number, toString() { return emit(`<${this.x}>`); } }; let text = @string; text += own; emit([`${own}${emit(1)}`, own + @any, own < @any, text]); }",
      "{ class Amount { #n = @number; valueOf() { return emit(this.#n++); } toString() { return 'amount'; } } const own = new Amount(); emit([own + own, `${own}`, own * @number, -own]); }",
      "{ class A { #x = @any; static #n = 1; get x() { return this.#twice(); } #twice() { return [this.#x, A.#n++]; } static has(o) { return #x in o; } } class B extends A { #x = @any; get x() { return [super.x, this.#x]; } } const { x } = new B(); emit([x, new A().x, A.has(new B()), A.has({}), JSON.stringify(new B()), { ...new A() }]); }",
      "emit(@few.map(function (item) { return this.x + item; }, @record));",
      "emit(String({ x: @any, toString() { return this.x; } }));",
      "{ let left = @small; do { @loopBody } while (left-- > 0); }",
      "for (const key in { ...@record }) { emit(key); @loopBody }",
      "{ let left = 4; for (const item of @iterable) { if (left-- === 0) break; emit(item); @loopBody } }",
      "for (const [key, value] of new Map(@map)) emit(key + value);",
      "new Map(@map).forEach((p, q) => emit(@any));",
      "[@target, @target] = @iterable;",
      "{ const { [@any]: first, ...rest } = @record; emit([first, rest]); }",
      "{ const [max, message] = [p, q]; emit([max, message]); }",
      "try { throw @error; } catch (error) { emit([error.name, error.message, error.cause, error instanceof Error]); }",
      "try { @throwing } catch (p) { emit(p); @statement }",
      "try { try { @throwing } finally { @statement } } catch (q) { emit(q); }",
    ],
  },
};

const PROGRAM = `
const seen = [], later = [];
const emit = (value) => { seen.push(value); return value; };
const f = (x = 3, y) => emit(x + y);
let n = 2, s = "x", p = 1, q = "2", a = [3, "a", null, 1], r = { x: 5, y: "b" };
const set = new Set([1, "a"]), table = new Map([["x", 1]]), date = new Date(1e12), g = /(a)|x/g;
@statement
@statement
@statement
cotal.output([seen, later.map((get) => get()), n, s, p, q, a, r, [...set], [...table], +date, g.lastIndex, @any]);`;

function expand(form: string, depth: number, random: SeededRandom): string {
  return form.replace(/@(\w+)/g, (_match, name: string) => {
    const { leaves, forms = leaves } = GRAMMAR[name] ?? { leaves: [] };
    return expand(random.pick(depth <= 0 || random.chance(0.2) ? leaves : forms), depth - 1, random);
  });
}

async function runInEngine(source: string, yieldEvery: number): Promise<unknown> {
  let output: unknown;
  // The real `cotal.output` accepts only JSON, which would hide undefined, NaN and negative zero.
  const cotal = { output: new Fn(([value]) => void (output = value)) };
  const meter = new Meter(resolvePins("run", 0, { yieldEvery }));
  await compile(source).main(cotal, { meter, depth: 0, calls: 0, at: START });
  return output;
}

function runInNode(source: string): unknown {
  let output: unknown;
  const main = compileFunction(`"use strict";${source}`, ["cotal"]) as (cotal: object) => void;
  main({ output: (value: unknown) => (output = value) });
  return output;
}

export async function assertSameAsNode(count: number, seed: number): Promise<void> {
  const random = seeded(seed);
  for (let index = 0; index < count; index += 1) {
    const source = expand(PROGRAM, random.int(2, 4), random);
    try {
      // Frequent yields send every construct down its asynchronous path.
      const actual = await runInEngine(source, random.pick([1, 7, 1024, 1024]));
      const expected = runInNode(source);
      deepStrictEqual([actual, JSON.stringify(actual)], [expected, JSON.stringify(expected)]);
    } catch (cause) {
      throw new Error(`program ${index} of seed ${seed} differs from Node:${source}`, { cause });
    }
  }
}
