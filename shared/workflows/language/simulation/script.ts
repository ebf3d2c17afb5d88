/** The script of a simulation: what agents, people and endpoints answer, and how long they take. */
import { z } from "zod";
import type { Json } from "../../../core/contract/canonical.ts";
import { badRequest } from "../../../core/contract/errors.ts";
import { isObject } from "../../../core/contract/json.ts";
import { sampleAnswer } from "../../../requests/contract/sample-answer.ts";
import { Duration } from "../library/duration.ts";
import { AnswerFields, describeInvalid } from "../library/signatures.ts";
import { stepNameOf } from "../library/step-name.ts";
import type { StepTable } from "../library/step-table.ts";
import { mapFields } from "../runtime/data.ts";
import type { AnswerSchema, EffectInputs, EffectRequest, FieldType } from "../types.ts";

const StepFailure = z.strictObject({
  code: z.string().default("L4000"),
  kind: z.string().default("handler-fault"),
  message: z.string(),
  detail: z.custom<Json>().exactOptional(),
});

const Answer = z
  .strictObject({
    result: z.custom<Json>().optional(),
    error: z.preprocess((error) => (typeof error === "string" ? { message: error } : error), StepFailure).optional(),
    /** How long the answer takes, from the start of the step. */
    after: Duration.optional(),
  })
  .refine(({ result, error }) => result === undefined || error === undefined, "expected result or error, not both");
export type Answer = z.infer<typeof Answer>;

/** Answers by step key, name or kind. They are used in order, and the last one repeats. */
export type Script = ReadonlyMap<string, readonly Answer[]>;

/** Finds a step's entry in the script: under its key, then its name as recorded or as written, then its kind. */
export function labelFor(script: Script, { key, name, kind }: EffectRequest): string | undefined {
  const written = [...script.keys()].find((label) => stepNameOf(label) === name);
  return [key, name, written, kind].find((label) => label !== undefined && script.has(label));
}

const EXAMPLE = 'write it like {"review": [{"result": {"approved": false}, "after": "5m"}, {"error": "no quota"}]}';

export function parseScript(json: unknown): Script {
  if (!isObject(json)) throw badRequest("the script is not a JSON object", EXAMPLE);
  const script = new Map<string, Answer[]>();
  for (const [step, answers] of Object.entries(json)) {
    const parsed = z
      .array(Answer)
      .min(1)
      .safeParse(Array.isArray(answers) ? answers : [answers]);
    if (!parsed.success) throw badRequest(describeInvalid(`script entry ${step}`, parsed.error), EXAMPLE);
    script.set(step, parsed.data);
  }
  return script;
}

const PLACEHOLDERS: Readonly<Record<FieldType, Json>> = {
  string: "text",
  number: 1,
  boolean: true,
  array: [],
  record: {},
  null: null,
};
const fill = (schema: AnswerSchema): Json => mapFields(schema, (type) => PLACEHOLDERS[type]);

const answerTo = ({ schema, jsonSchema }: EffectInputs["ask" | "request"]): Json | undefined =>
  jsonSchema === undefined ? schema && fill(schema) : sampleAnswer(jsonSchema, "text");

/** Returns a successful answer of the right shape, or undefined for an effect that needs no script. */
export function placeholder(steps: StepTable, request: EffectRequest): Json | undefined {
  return steps.simulated.placeholder(request) ?? ownPlaceholder(request);
}

function ownPlaceholder(request: EffectRequest): Json | undefined {
  switch (request.kind) {
    case "turn":
      return { status: "done", note: "text" };
    case "ask":
      return answerTo(request.input) ?? {};
    case "request": {
      const value = answerTo(request.input);
      return value === undefined ? { text: "text" } : { value };
    }
    case "checkpoint":
      return fill(AnswerFields.safeParse(request.input.schema).data ?? { approved: "boolean" });
    case "wait":
      return request.input.event.event === "down"
        ? { agent: request.input.event.agent, reason: "lapsed" }
        : { from: "someone", text: "text" };
    case "call":
      return {};
    default:
      return undefined;
  }
}
