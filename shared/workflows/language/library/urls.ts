/** `URL` and `URLSearchParams`. The host's own do the work, and receive only strings. */
import { LIMITS } from "../limits.ts";
import { after } from "../runtime/eventual.ts";
import { Halt, SIZE } from "../runtime/meter.ts";
import {
  type Context,
  type Cursor,
  Instance,
  type Value,
  type ValueRecord,
  assertWritable,
  callbackOf,
  created,
  elementsOf,
  fault,
  isPrimitive,
  isRecord,
  readField,
  toText,
} from "../runtime/values.ts";
import { type Work, awaited, paced } from "../runtime/work.ts";
import { asEntry, forEachOf } from "./collections.ts";
import { cursorOver, iteratorMethods } from "./iterators.ts";
import { type Method, type Methods, callHost, charged, defineType, tableOf, wrongType } from "./native.ts";

const PARTS = [
  "href",
  "protocol",
  "username",
  "password",
  "host",
  "hostname",
  "port",
  "pathname",
  "search",
  "hash",
] as const;
type Part = (typeof PARTS)[number];

export const isUrlPart = (name: unknown): name is Part => PARTS.includes(name as Part);

function assertLength(length: number): void {
  if (length > LIMITS.urlLength) throw new Halt("L4102", `a URL or query exceeds ${LIMITS.urlLength} characters`);
}

function textOf(value: Value, context: Context): string {
  const text = toText(value, context);
  assertLength(text.length);
  context.meter.read(text.length * SIZE.element);
  return text;
}

export class ParamsValue extends Instance {
  readonly kind = "URLSearchParams";
  readonly params: URLSearchParams;
  /** The URL whose query this is. */
  readonly #owner: UrlValue | undefined;
  /** The greatest length that its text, or that of its URL, has had. */
  #length = 0;

  constructor(params: URLSearchParams, owner?: UrlValue) {
    super();
    this.params = params;
    this.#owner = owner;
  }

  override contents(): Value[] {
    return [this.#owner];
  }

  override cursor(): Cursor {
    return cursorOver(this.params.entries(), created);
  }

  override property(name: string): Value {
    return name === "size" ? this.params.size : undefined;
  }

  override toPrimitive(): string {
    return this.params.toString();
  }

  chargeSearch({ meter }: Context): void {
    meter.read(this.#length);
  }

  /** Must follow every change. A URL's old text may live on in the parts that the program has read. */
  chargeChange({ meter }: Context): this {
    const { length } = (this.#owner ?? this).toPrimitive();
    assertLength(length);
    meter.allocate(length + Math.max(0, length - this.#length) * SIZE.element);
    meter.countWork(length * SIZE.element);
    this.#length = Math.max(this.#length, length);
    return this;
  }
}

export class UrlValue extends Instance {
  readonly kind = "URL";
  readonly #url: URL;
  readonly #params: ParamsValue;

  constructor(url: URL, context: Context) {
    super();
    this.#url = url;
    this.#params = created(new ParamsValue(url.searchParams, this), context).chargeChange(context);
  }

  override contents(): Value[] {
    return [this.#params];
  }

  override property(name: string): Value {
    if (name === "searchParams") return this.#params;
    return name === "origin" || isUrlPart(name) ? this.#url[name] : undefined;
  }

  override toPrimitive(): string {
    return this.#url.href;
  }

  assign(part: Part, value: Value, context: Context): void {
    assertWritable(this, context);
    const text = textOf(value, context);
    callHost(part, () => (this.#url[part] = text));
    this.#params.chargeChange(context);
  }
}

/** Converts the required arguments, and an optional second one. */
function textsOf(name: string, required: number, args: Value[], context: Context): [string, string] {
  if (args.length < required) throw fault("L4016", `${name} needs ${required === 1 ? "an argument" : "two arguments"}`);
  return args.slice(0, args[1] === undefined ? required : 2).map((arg) => textOf(arg, context)) as [string, string];
}

function parseUrl(args: Value[], context: Context): UrlValue | null {
  const texts = textsOf("URL", 1, args, context);
  context.meter.spend(4);
  let url: URL;
  try {
    url = new URL(...texts);
  } catch {
    return null;
  }
  return created(new UrlValue(url, context), context);
}

function* paramsFrom(source: Value, context: Context): Work<URLSearchParams> {
  if (isPrimitive(source)) return new URLSearchParams(source === undefined ? "" : textOf(source, context));
  const params = new URLSearchParams();
  let length = 0;
  for (const item of isRecord(source) ? Object.keys(source) : yield* awaited(elementsOf(source, context))) {
    const pair = isRecord(source) ? [item, yield* awaited(readField(source, item as string, context))] : item;
    if (!Array.isArray(pair) || pair.length !== 2) throw wrongType("a [name, value] pair", pair);
    const [name, value] = [textOf(pair[0], context), textOf(pair[1], context)];
    assertLength((length += name.length + value.length + 1));
    params.append(name, value);
    yield;
  }
  return params;
}

const asText: Method<Instance> = (self, _args, context) => toText(self, context);

function changing(required: number): (name: string) => Method<ParamsValue> {
  return (name) => (self, args, context) => {
    assertWritable(self, context);
    self.params[name as "append"](...textsOf(name, required, args, context));
    return void self.chargeChange(context);
  };
}

export const URL_METHODS: Methods<UrlValue> = { toString: asText, toJSON: asText };

export const PARAMS_METHODS: Methods<ParamsValue> = {
  ...iteratorMethods<ParamsValue>((self) => self.params.entries()),
  ...tableOf("append set", changing(2)),
  ...tableOf("delete", changing(1)),
  ...tableOf("sort", changing(0)),
  ...tableOf("get getAll has", (name): Method<ParamsValue> => (self, args, context) => {
    self.chargeSearch(context);
    const search: (name: string, value: string) => string[] | string | boolean | null = self.params[name as "has"].bind(
      self.params,
    );
    const found = search(...textsOf(name, 1, args, context));
    return Array.isArray(found) ? created(found, context) : charged(found, context);
  }),
  forEach: (self, [callback, thisArg], context) => {
    const call = callbackOf(callback, "the callback", thisArg);
    return after(
      forEachOf(self, context, (entry) => call([asEntry(entry)[1], asEntry(entry)[0], self], context)),
      () => undefined,
    );
  },
  toString: asText,
};

export const URL_GLOBALS: ValueRecord = {
  URL: defineType("URL", {
    construct: (args, context) => {
      const url = parseUrl(args, context);
      if (url === null) throw fault("L4016", "Invalid URL");
      return url;
    },
    hasInstance: (value) => value instanceof UrlValue,
    members: { parse: parseUrl, canParse: (args, context) => parseUrl(args, context) !== null },
  }),
  URLSearchParams: defineType("URLSearchParams", {
    construct: ([source], context) =>
      after(paced(paramsFrom(source, context), context), (params) =>
        created(new ParamsValue(params), context).chargeChange(context),
      ),
    hasInstance: (value) => value instanceof ParamsValue,
  }),
};
