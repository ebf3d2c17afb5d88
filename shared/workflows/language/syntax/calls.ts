/**
 * Checks the literal arguments of steps, and of the functions that describe an event or a channel, before the run.
 * The engine checks computed ones. The error codes (L3xxx) are explained in `../codes.ts`.
 */
import type * as ast from "acorn";
import { argumentCount, describeExtra } from "../engine/arguments.ts";
import { INVALID_CADENCE } from "../engine/wait-until.ts";
import { Duration, durationsIn, isStandardDuration } from "../library/duration.ts";
import {
  AnswerFields,
  type Field,
  type Signature,
  describeBoth,
  describeInvalid,
  describeUnknown,
  fieldCode,
  isBranchKey,
  signatureFor,
} from "../library/signatures.ts";
import { spawnProblem } from "../library/spawn-options.ts";
import { isStandardName } from "../library/step-name.ts";
import type { StepTable } from "../library/step-table.ts";
import { type Node, type Report, type Reporter, childrenOf, isFunction, keyName } from "./tree.ts";

export type CallChecker = Reporter & {
  readonly standard: boolean;
  readonly steps: StepTable;
  /** Returns the name of the built-in function that a node calls. */
  readonly builtinCalled: (node: Node) => string | undefined;
};

const STANDARD_NAME = "use 1 to 64 lower-case letters, digits and hyphens";

export function propertiesOf(node: Node | undefined): [string, Node][] {
  if (node?.type !== "ObjectExpression") return [];
  return node.properties.flatMap((item) => {
    const key = item.type === "Property" && item.kind === "init" ? keyName(item) : undefined;
    return item.type === "Property" && key !== undefined ? [[key, item.value]] : [];
  });
}

/** Returns the elements or field values of a literal. */
function membersOf(node: Node | undefined): Node[] {
  return node?.type === "ArrayExpression" ? childrenOf(node) : propertiesOf(node).map(([, value]) => value);
}

export const optionOf = (options: Node | undefined, name: string): Node | undefined =>
  new Map(propertiesOf(options)).get(name);

/** Whether all the keys of an options argument are visible in the source. */
export const hasKnownKeys = (node: Node | undefined): boolean =>
  node === undefined || (node.type === "ObjectExpression" && propertiesOf(node).length === node.properties.length);

/** Returns the value of a literal, or undefined if any part of it is computed. */
export function literalValue(node: Node | undefined): unknown {
  if (node?.type === "Literal") return node.value;
  if (node?.type === "TemplateLiteral" && node.expressions.length === 0) return node.quasis[0]?.value.cooked;
  const members = membersOf(node).map(literalValue);
  if (node === undefined || members.includes(undefined)) return undefined;
  if (node.type === "ArrayExpression") return members;
  return hasKnownKeys(node)
    ? Object.fromEntries(propertiesOf(node).map(([key], index) => [key, members[index]]))
    : undefined;
}

/** Returns the arguments that run as branches, and so cannot change anything outside themselves. */
export function branchesOf(name: string, { arguments: args }: ast.CallExpression, standard: boolean): Node[] {
  if (name === "parallel" || name === "race") return membersOf(args[0]);
  if (name === "fanOut" || (name === "conclave" && standard)) return args.slice(1, 2);
  if (name === "defer" || name === "once") return args.slice(0, 1);
  return name === "waitUntil" ? [...args.slice(0, 1), ...membersOf(args[1])] : [];
}

export function checkCall(name: string, call: ast.CallExpression, outer: CallChecker): void {
  const naming =
    (report: Report): Report =>
    (code, node, message, fix) =>
      report(code, node, message, fix, name);
  const checker = { ...outer, error: naming(outer.error), warning: naming(outer.warning) };
  const [first, second, third] = call.arguments;
  if (name === "sort" && !checker.standard && isFunction(second) && second.params.length > 1) {
    const fix = "write `sort(list, (item) => item.field)`, or `list.toSorted((a, b) => ...)`";
    checker.error("L4016", second, "`sort` takes a key function, not a comparator", fix);
  }
  if ((name === "max" || name === "min") && checker.standard && first?.type === "ArrayExpression")
    checker.warning("L4018", first, `in language 2, \`${name}\` fails for an array`, `write \`${name}(...list)\``);
  const signature = checker.steps.findSignature(name);
  if (signature === undefined || call.arguments.some(({ type }) => type === "SpreadElement")) return;
  checkArguments(name, signatureFor(signature, { standard: checker.standard, legacy: false }), call, checker);
  if (name === "parallel" || name === "race") checkBranches(first, checker);
  const problem = name === "spawn" && second && hasKnownKeys(second) && spawnProblem(outline(second));
  if (problem) checker.warning("L4000", second, `this spawn will fail: ${problem}`, "correct or remove the option");
  if (name === "fanOut") checkFanOut(call, checker);
  if (name === "checkpoint" && third) checkCheckpoint(third, checker);
  if (name === "waitUntil" && second && checker.standard) {
    const [every = NaN, deadline = NaN] = ["every", "deadline"].map(
      (key) => Duration.safeParse(literalValue(optionOf(second, key))).data,
    );
    if (every === 0 || every > deadline) checker.error("L3047", second, INVALID_CADENCE);
  }
  if (name === "once" && isFunction(first)) checkOnce(first.body, checker);
}

/** Returns a record literal's fields, with `true` for those that are computed. */
const outline = (node: Node): Record<string, unknown> =>
  Object.fromEntries(propertiesOf(node).map(([key, value]) => [key, literalValue(value) ?? true]));

function checkCheckpoint(options: Node, { error }: CallChecker): void {
  const onExpiry = optionOf(options, "onExpiry");
  const policy = onExpiry ? literalValue(onExpiry) : "fail";
  // A computed `onExpiry` cannot be checked here.
  if (hasKnownKeys(options) && policy !== undefined && policy !== "escalate" && optionOf(options, "to"))
    error("L3044", options);
}

/** Only warns, because an `ask` with an invalid schema fails when it is reached, and not before. */
export function checkSchema(at: Node, schema: Node, { warning }: CallChecker): void {
  const value = literalValue(schema);
  const invalid = value === undefined ? undefined : AnswerFields.safeParse(value).error;
  const type = literalValue(optionOf(schema, "type"));
  if (type === "object" || optionOf(schema, "properties")?.type === "ObjectExpression") {
    warning("L4022", at, "`schema` does not take a JSON Schema, so this step will fail", "pass it as `jsonSchema`");
  } else if (invalid) warning("L4022", at, `${describeInvalid("schema", invalid)}, so this step will fail`);
}

/** Leaves functions that the body defines, and might not call, to the engine. */
function checkOnce(node: Node, checker: CallChecker): void {
  const callee = checker.builtinCalled(node);
  if (callee !== "ask" && checker.steps.isStep(callee)) checker.error("L2033", node);
  else if (!isFunction(node)) for (const child of childrenOf(node)) checkOnce(child, checker);
}

function checkArguments(name: string, signature: Signature, call: ast.CallExpression, checker: CallChecker): void {
  const { error, warning, standard } = checker;
  const checkField = (key: string, declared: Field, node: Node | undefined): void => {
    const value = literalValue(node);
    const field = declared.formOf?.(value) ?? declared;
    const code = fieldCode(signature, key, field, node === undefined);
    if (node === undefined) return error(code, call, `${name} needs \`${key}\``);
    if (field.schema === undefined) {
      // A field without a schema holds functions.
      const isData = value !== undefined || node.type === "AwaitExpression";
      if (field.code && isData) error(code, node, `\`${key}\` must be a function`);
    } else if (name === "ask" && key === "schema") {
      checkSchema(node, node, checker);
      checkData(node, error);
    } else if (value === undefined) {
      if (standard && key === "name" && field.required) error("L3013", node);
      else checkData(node, error);
    } else if (standard && key === "name" && !isStandardName(value)) {
      error(typeof value === "string" && /[/#:]/.test(value) ? "L3025" : code, node, undefined, STANDARD_NAME);
    } else if (standard && !durationsIn(key, value).every(isStandardDuration)) {
      error("L2034", node);
    } else {
      const invalid = field.schema.safeParse(value).error;
      const problem = invalid ? undefined : field.problemOf?.(value);
      // A step with an invalid schema fails only when it is reached.
      if (invalid) (code === "L4022" ? warning : error)(code, node, describeInvalid(key, invalid));
      else if (problem !== undefined) warning(code, node, `invalid ${key}: ${problem}, so this step will fail`);
      else if ((key === "timeout" || key === "deadline") && typeof value === "number" && value > 0 && value < 1000)
        warning(code, node, `this ${key} is ${value} milliseconds`, `write "${value}s" or "${value}ms"`);
    }
  };
  signature.params.forEach(([key, field], index) => checkField(key, field, call.arguments[index]));
  const extra = call.arguments[argumentCount(signature)];
  // Only a warning, because runs of earlier releases ignore the argument and must still compile.
  if (extra)
    warning("L4016", extra, `${describeExtra(name, signature)}, so this call will fail`, "remove the argument");
  const options = signature.options.size > 0 ? call.arguments[signature.params.length] : undefined;
  if (options?.type === "Literal" || options?.type === "TemplateLiteral") {
    return error("L3011", options, `the options of ${name} must be a record`);
  }
  for (const [key, node] of propertiesOf(options)) {
    const field = signature.options.get(key);
    if (field) checkField(key, field, node);
    else error("L3011", node, describeUnknown(key, signature), "correct or remove the option");
  }
  for (const [key, field] of signature.options) {
    const [given, other] = [optionOf(options, key), field.or && optionOf(options, field.or)];
    if (given && other && field.or) warning("L3011", other, describeBoth(key, field.or), "remove one of them");
    if (!field.required || given || other) continue;
    if (hasKnownKeys(options)) checkField(key, field, undefined);
    else if (standard && key === "name") error("L3013", options ?? call);
  }
}

/** Reports functions and non-JSON constants in a partly computed value, which its schema cannot check yet. */
function checkData(node: Node, report: Report): void {
  if (isFunction(node)) report("L3042", node);
  for (const member of membersOf(node)) {
    if (member.type === "Identifier" && ["undefined", "NaN", "Infinity"].includes(member.name)) {
      report("L3041", member, `${member.name} is not JSON`);
    }
    checkData(member, report);
  }
}

function checkBranches(branches: Node | undefined, checker: CallChecker): void {
  if (branches?.type === "ArrayExpression") checker.warning("L3023", branches);
  checkKeys(propertiesOf(branches), checker.error);
  checkWorktrees(membersOf(branches), checker);
}

/** Reports worktrees that several of these concurrent branches name. */
export function checkWorktrees(branches: readonly Node[], checker: CallChecker): void {
  const used = new Set<unknown>();
  for (const branch of branches) {
    const worktrees = worktreesIn(branch, checker);
    for (const node of worktrees) if (used.has(literalValue(node))) checker.error("L3022", node);
    for (const node of worktrees) used.add(literalValue(node));
  }
}

function checkKeys(keys: readonly [string, Node][], report: Report): void {
  const seen = new Set<string>();
  for (const [key, node] of keys) {
    if (seen.has(key)) report("L3024", node, `two branches have the key "${key}"`);
    if (!isBranchKey(key)) report("L3025", node, `"${key}" is not a valid branch key`);
    seen.add(key);
  }
}

function checkFanOut({ arguments: [items, body, options] }: ast.CallExpression, checker: CallChecker): void {
  // Every item runs the same body, so concurrent items would share any worktree that is named by a literal.
  if (body && literalValue(optionOf(options, "concurrency")) !== 1) {
    for (const node of worktreesIn(body, checker)) checker.error("L3022", node);
  }
  if (!hasKnownKeys(options) || optionOf(options, "key")) return;
  // Without a `key` option, a record needs an `id` to serve as its key, and an array has no key at all.
  const keyless = membersOf(items).find(
    (item) => item.type === "ArrayExpression" || (hasKnownKeys(item) && !optionOf(item, "id")),
  );
  if (keyless) (checker.standard ? checker.warning : checker.error)("L3021", keyless);
}

/** Returns the literal `worktree` options of the spawns within a node. */
function worktreesIn(node: Node, checker: CallChecker): Node[] {
  const isSpawn = node.type === "CallExpression" && checker.builtinCalled(node) === "spawn";
  const worktree = isSpawn ? optionOf(node.arguments[1], "worktree") : undefined;
  return worktree?.type === "Literal" ? [worktree] : childrenOf(node).flatMap((child) => worktreesIn(child, checker));
}
