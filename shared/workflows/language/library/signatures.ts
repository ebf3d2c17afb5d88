/**
 * The parameters and options of every step and event. Literal arguments are checked against them before the run
 * (`syntax/calls.ts`), and all arguments when the step runs (`engine/arguments.ts`).
 */
import { z } from "zod";
import { containedIn, isChannel, isChannelPattern } from "../../../core/contract/channels.ts";
import { COMMAND_TOKEN, NOT_ONE_LINE, ROLE_TOKEN } from "../../../core/contract/grammar.ts";
import { isObject } from "../../../core/contract/json.ts";
import { EndpointName } from "../../../endpoints/contract/wire/names.ts";
import { jsonSchemaProblem } from "../../../requests/contract/answer-check.ts";
import { AnswerJsonSchema } from "../../../requests/contract/answer-schema.ts";
import { REQUEST_LIMITS } from "../../../requests/contract/requests.ts";
import type { Code } from "../codes.ts";
import { LIMITS } from "../limits.ts";
import type { Context } from "../runtime/values.ts";
import type { OwnStepKind, WaitEvent } from "../types.ts";
import { Duration } from "./duration.ts";
import { StepName, isStandardName, stepNameOf } from "./step-name.ts";
import { TurnFiles } from "../../../agents/contract/uploads.ts";

export type Field = {
  /** Absent if the field holds functions, which are not part of the step's input. */
  readonly schema?: z.ZodType;
  /** The diagnostic code (`../codes.ts`) for a missing or invalid value. `fieldCode` has the defaults. */
  readonly code?: Code;
  /** Parameters are always required; this marks a required option. */
  readonly required?: boolean;
  /** Names an option that can be given instead of this one, but not together with it. */
  readonly or?: string | undefined;
  /** Returns the field to use instead, for a value of another form that has its own schema and code. */
  readonly formOf?: ((value: unknown) => Field | undefined) | undefined;
  /** For an option that is hashed: the names of the fields in its value, at any depth, that the hash leaves out. */
  readonly unhashed?: ReadonlySet<string>;
  /**
   * Says what is wrong with a value that `schema` accepts. Runs from before revision 3 ignore that, so `check` only warns.
   */
  readonly problemOf?: ((value: unknown) => string | undefined) | undefined;
  /** What differs in the standard language. */
  readonly standard?: Field;
  /** What differs for runs of earlier releases, which may have caught the error. `false` if they lack the option. */
  readonly legacy?: Field | false;
};

export type Signature = {
  readonly params: readonly (readonly [string, Field])[];
  /** The fields of the record that follows the parameters. */
  readonly options: ReadonlyMap<string, Field>;
  /**
   * The inputs that must not change between a run and its replay, sorted (see `hashInput` in `../engine/step.ts`).
   * `kind` and `name` are those of the step itself, and `inline`, `model` and `variant` come from a persona.
   */
  readonly hashed: readonly string[];
};

const Label = z.string().min(1).max(256);
const Count = z.int().min(1);
const Interval = Duration.refine((ms) => ms > 0, "expected a duration above zero");
const Agent = z.object({ agent: Label }, "expected an agent from spawn()").transform(({ agent }) => agent);
const Agents = z.array(Agent).max(256);
const Channel = z
  .union([z.string(), z.object({ channel: z.string() })], "expected a channel")
  .transform((value) => (typeof value === "string" ? value : value.channel).replace(/^#/, ""))
  .refine(isChannel, 'expected a channel name such as "team.backend"');
const Persona = z.union(
  [Label, z.strictObject({ persona: Label, model: Label.optional(), variant: Label.optional() })],
  "expected a name or { persona, model?, variant? }",
);
const Name = z.string().regex(ROLE_TOKEN, "expected up to 64 letters, digits, - and _");
const RequestTarget = z.union(
  [z.strictObject({ role: Name }), z.strictObject({ agent: Label })],
  'expected { role: "NAME" } or { agent: "NAME" }',
);
const Filled = z.string().regex(/\S/, "expected text that is not blank");
const Patterns = z
  .array(
    z
      .string()
      .transform((pattern) => pattern.replace(/^#/, ""))
      .refine(isChannelPattern, 'expected a channel or a pattern, such as "team.>"'),
  )
  .max(256);
const InlinePersona = z
  .strictObject({
    name: Name,
    prompt: Filled.refine((prompt) => Buffer.byteLength(prompt) <= 48 * 1024, "expected at most 48 KiB"),
    role: Name.optional(),
    model: Filled.max(256).optional(),
    variant: Filled.max(256).optional(),
    description: Filled.max(4096).optional(),
    subscribe: Patterns.optional(),
    allowSubscribe: Patterns.optional(),
    allowPublish: Patterns.optional(),
    capabilities: z.array(Filled.max(256)).max(256).optional(),
    save: z.boolean().optional(),
  })
  .refine(
    ({ subscribe = [], allowSubscribe = subscribe }) => subscribe.every((each) => containedIn(allowSubscribe, each)),
    {
      error: "expected allowSubscribe to cover subscribe",
      when: ({ issues }) => issues.length === 0,
    },
  )
  .transform((inline) => ({ persona: inline.name, inline }));
const Event = z.discriminatedUnion(
  "event",
  [
    z.strictObject({ event: z.enum(["replied", "down"]), agent: Label }),
    z.strictObject({
      event: z.literal("message"),
      channel: Channel,
      from: Label.optional(),
      matches: Label.optional(),
    }),
    z.strictObject({ event: z.literal("idle"), channel: Channel, duration: z.int().min(0) }),
  ],
  "expected replied(), message(), idle() or down()",
);
const line = (length: number): z.ZodString =>
  z
    .string()
    .max(length)
    .refine((text) => !NOT_ONE_LINE.test(text), "expected one line of text");
/** What `notify` tells agents. */
const Notice = z.strictObject({
  decision: line(128).min(1),
  outcome: line(128).min(1),
  detail: z
    .record(line(32), z.union([line(128), z.number(), z.boolean(), z.null()]))
    .refine((detail) => Object.keys(detail).length <= 8, "expected at most 8 fields")
    .optional(),
});
const Token = z.string().refine(isStandardName, 'expected kebab-case, such as "needs-work"');
const StandardFact = z.strictObject({
  decision: Token,
  outcome: Token,
  detail: z
    .record(Token.max(32), z.union([line(128), z.number(), z.boolean()]))
    .refine((detail) => Object.keys(detail).length <= 8, "expected at most 8 fields")
    .optional(),
});
export const AnswerFields = z.record(z.string(), z.enum(["string", "number", "boolean", "array", "record", "null"]));
const PLAIN_WORKTREE = /^[A-Za-z0-9][\w-]{0,63}$/;

/** Returns the name under which a manager keeps a worktree such as `feat/x.y`. */
export const managedWorktree = (name: string): string => (PLAIN_WORKTREE.test(name) ? name : stepNameOf(name));

const optionalName: Field = { schema: StepName, code: "L3014" };
const name: Field = { ...optionalName, required: true };
const agent: Field = { schema: Agent };
const channel: Field = { schema: Channel };
const text: Field = { schema: z.string() };
const interval: Field = { schema: Interval };
const timeLimit: Field = { schema: Duration, legacy: interval };
const agents: Field = { schema: Agents, legacy: { schema: z.array(Agent).min(1).max(256) } };
const anyJson: Field = { schema: z.unknown() };
const worktree: Field = {
  // A name never becomes a path (`managedWorktree`), so one that looks like a path outside is a mistake.
  schema: line(4096).refine(
    (text) => !/^\s*$|^\/|(?:^|\/)\.\.?(?:\/|$)/.test(text),
    'expected a name such as "fix" or "feat/x.y"',
  ),
  code: "L3048",
  legacy: { schema: z.string().regex(PLAIN_WORKTREE, "expected up to 64 letters, digits, - and _") },
};
const persona: Field = {
  schema: Persona,
  formOf: (value) =>
    isObject(value) && !Object.hasOwn(value, "persona") ? { schema: InlinePersona, code: "L3049" } : undefined,
  legacy: { formOf: undefined },
};
const answerSchema: Field = { schema: AnswerFields, code: "L4022" };
const schemaOrJsonSchema: Field = { ...answerSchema, or: "jsonSchema" };
const jsonSchema: Field = {
  // Compiling is left to whoever performs the step, so that a replay does not repeat it.
  schema: AnswerJsonSchema.superRefine((value, context) => {
    const problem = jsonSchemaProblem(value);
    if (problem !== undefined) context.addIssue(problem);
  }),
  code: "L4022",
  legacy: false,
};

/** Without one of these, a record such as `{ title: "text" }` would be a JSON Schema that allows everything. */
const SHAPE_KEYWORDS = ["type", "properties", "required", "$ref", "allOf", "anyOf", "oneOf", "enum", "const"];

/** Why answers cannot be checked against a checkpoint's schema. A misspelt keyword makes a JSON Schema invalid. */
function checkpointSchemaProblem(schema: unknown): string | undefined {
  if (!isObject(schema) || AnswerFields.safeParse(schema).success) return undefined;
  const neither = "it neither maps each field to a type, nor is it a valid JSON Schema";
  if (!SHAPE_KEYWORDS.some((keyword) => Object.hasOwn(schema, keyword))) return neither;
  const problem = jsonSchemaProblem(schema);
  return problem === undefined ? undefined : `${neither} (${problem})`;
}

const checkpointSchema: Field = {
  schema: z.record(z.string(), z.unknown()),
  code: "L4022",
  problemOf: checkpointSchemaProblem,
  standard: { problemOf: undefined },
  legacy: answerSchema,
};

/** The fields that added steps have in common with the language's own. */
export const COMMON_FIELDS = { name, worktree, interval, anyJson };

export function signature(
  params: Record<string, Field>,
  options: Record<string, Field> = {},
  hashed: string[] = [],
): Signature {
  return { params: Object.entries(params), options: new Map(Object.entries(options)), hashed: hashed.toSorted() };
}

/** `attachments` are the options that a feature adds, for what the person is shown beside the prompt. */
export function checkpointSignature(attachments: Readonly<Record<string, Field>>): Signature {
  return signature(
    { name, prompt: text },
    {
      schema: checkpointSchema,
      timeout: timeLimit,
      onExpiry: { schema: z.enum(["fail", "proceed", "escalate"]) },
      to: { schema: Label },
      ...attachments,
      choices: { schema: z.array(z.string().min(1).max(40)).min(1).max(5) },
      editable: { schema: z.boolean() },
    },
    ["prompt", "schema", "timeout", "onExpiry", "to", "choices", "editable", ...Object.keys(attachments)],
  );
}

export const OWN_SIGNATURES: Readonly<Record<OwnStepKind, Signature>> = {
  spawn: signature(
    { persona },
    {
      name: optionalName,
      worktree,
      join: { schema: z.array(Channel).max(64), code: "L3048" },
      role: { schema: Name, code: "L3048" },
      permits: {
        schema: z.strictObject({ turns: Count.optional(), wallClock: Duration.optional() }),
        legacy: { schema: z.strictObject({ turns: Count.optional(), wallClock: Interval.optional() }) },
      },
      supervise: anyJson,
      onFork: { schema: z.enum(["respawn", "adopt"]) },
      // Agents publish no events, so there is nothing to turn off.
      events: anyJson,
      placement: {
        schema: z.strictObject({ endpoint: z.literal(EndpointName.Manager), instanceId: Label }),
        code: "L3048",
        legacy: false,
      },
      cwd: { schema: z.string().min(1).max(4096), legacy: false },
      runtime: { schema: Label, legacy: false },
    },
    ["persona", "inline", "model", "variant", "worktree", "role", "join", "placement", "cwd"],
  ),
  participant: signature({}, { name: optionalName }),
  turn: signature({ agent }, { name, prompt: text, deadline: timeLimit, files: { schema: TurnFiles } }, [
    "agent",
    "deadline",
    "prompt",
    "files",
  ]),
  ask: signature(
    { agent },
    {
      name,
      schema: { ...schemaOrJsonSchema, required: true },
      jsonSchema,
      prompt: text,
      deadline: timeLimit,
      attempts: { schema: Count.max(100) },
    },
    ["agent", "schema", "jsonSchema", "deadline", "attempts", "prompt"],
  ),
  checkpoint: checkpointSignature({}),
  sleep: signature({ duration: { schema: Duration } }, { name: optionalName }, ["duration"]),
  wait: signature(
    { event: { schema: Event } },
    { name: optionalName, timeout: { schema: Duration }, since: { schema: z.enum(["start", "previous-step"]) } },
    ["event", "timeout", "since"],
  ),
  waitUntil: signature(
    { probe: { code: "L3045" } },
    {
      name,
      every: { ...interval, code: "L3046", required: true, standard: { schema: Duration } },
      deadline: { ...interval, code: "L3047", required: true, standard: { schema: Duration, code: "L3046" } },
      terminal: { code: "L4024" },
    },
    ["every", "deadline"],
  ),
  notify: signature(
    { agents, fact: { schema: Notice, code: "L3043", standard: { schema: StandardFact } } },
    { name: optionalName },
    ["agents", "fact"],
  ),
  monitor: signature({ agent }, { name: optionalName }, ["agent"]),
  parallel: signature({ branches: {} }, { name: optionalName }, ["kind", "name"]),
  race: signature({ branches: {} }, { name: optionalName }, ["kind", "name"]),
  fanOut: signature(
    { items: {}, body: { code: "L4011" } },
    { name, key: { code: "L3021" }, concurrency: { schema: Count } },
    ["kind", "name"],
  ),
  conclave: signature({ members: agents, body: { code: "L4011" } }, { name, channel }, [
    "kind",
    "name",
    "members",
    "channel",
  ]),
  once: signature({ body: { code: "L4011" } }, { name }, ["kind", "name"]),
  call: signature(
    {
      endpoint: { schema: Label },
      command: { schema: z.string().regex(COMMAND_TOKEN, "expected a command name") },
      args: anyJson,
    },
    {
      name,
      retry: { schema: z.strictObject({ attempts: Count.max(100), backoff: Duration.default(1000) }) },
      deadline: interval,
    },
    ["endpoint", "command", "args"],
  ),
  post: signature({ channel, text }, { name }, ["channel", "text"]),
  request: signature(
    { to: { schema: RequestTarget }, text },
    {
      name,
      thread: { schema: Label },
      schema: schemaOrJsonSchema,
      jsonSchema,
      deadline: { schema: Interval.refine((ms) => ms <= REQUEST_LIMITS.maxTimeoutMs, "expected at most 7d") },
      countUsage: { schema: z.boolean() },
    },
    ["to", "text", "thread", "schema", "jsonSchema"],
  ),
  despawn: signature({ agent }, { name: optionalName }, ["agent"]),
  child: signature({ input: anyJson }, { name, source: text }, ["input", "source"]),
  signal: signature({ topic: { schema: Name }, value: anyJson }, { name, to: { schema: z.literal("parent") } }, [
    "topic",
    "value",
    "to",
  ]),
  receive: signature({ topic: { schema: Name }, index: { schema: z.int().min(0) } }, { name }, ["topic", "index"]),
  defer: signature(
    { body: { code: "L4011" } },
    {
      name,
      timeout: { schema: Interval.refine((ms) => ms <= 3_600_000, "expected at most 1h") },
      until: { schema: z.literal("run") },
    },
    ["kind", "name", "until"],
  ),
};

/** The pure functions that describe an event or a channel. */
export const DESCRIPTOR_SIGNATURES: Readonly<Record<WaitEvent["event"] | "channel", Signature>> = {
  replied: signature({ agent }),
  down: signature({ agent }),
  message: signature(
    { channel },
    { from: { schema: z.union([Agent, Label], "expected an agent or a name") }, matches: { schema: Label } },
  ),
  idle: signature({ channel, duration: timeLimit }),
  channel: signature({ channel }),
};

/** Returns a signature with the fields that it has in a run's language. */
export function signatureFor(base: Signature, { standard, legacy }: Pick<Context, "standard" | "legacy">): Signature {
  if (!standard && !legacy) return base;
  const adapt = ([key, field]: readonly [string, Field]): [string, Field][] => {
    const changes = standard ? field.standard : field.legacy;
    return changes === false ? [] : [[key, { ...field, ...changes }]];
  };
  return { ...base, params: base.params.flatMap(adapt), options: new Map([...base.options].flatMap(adapt)) };
}

export const isBranchKey = (key: string, maxLength: number = LIMITS.branchKeyLength): boolean =>
  key.length <= maxLength && /^[^/#:\p{Cc}\p{Cs}]+$/u.test(key);

/** Returns the code for a field that is missing or invalid. */
export function fieldCode({ options }: Signature, key: string, field: Field, missing: boolean): Code {
  return missing && key === "name" ? "L3012" : (field.code ?? (options.has(key) ? "L3011" : "L4016"));
}

export function describeInvalid(key: string, { issues: [issue] }: z.ZodError): string {
  const reason = (issue?.message ?? "").replace(/^Invalid \w+: /, "").replace(/^./, (first) => first.toLowerCase());
  return `invalid ${[key, ...(issue?.path ?? [])].join(".")}: ${reason}`;
}

export const describeBoth = (key: string, other: string): string =>
  `\`${key}\` and \`${other}\` cannot be used together`;

export const describeUnknown = (key: string, { options }: Signature): string =>
  `unknown option "${key}"; the options are: ${[...options.keys()].join(", ")}`;
