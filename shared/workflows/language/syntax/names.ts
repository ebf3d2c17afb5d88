/** Reports misused variables, unknown members and missing awaits (the L2xxx codes in `../syntax-codes.ts`). */
import type * as ast from "acorn";
import { METHOD_NAMES, STANDARD_METHOD_NAMES, staticNamesOf } from "../library/members.ts";
import { Fn, type Value } from "../runtime/values.ts";
import { adviceForGlobal, adviceForMethod } from "./advice.ts";
import { INTRINSIC, asynchronyOf, builtinCalled, finalExpression, isInTry, receiverOf } from "./async.ts";
import type { Bindings } from "./bindings.ts";
import { type CallChecker, checkCall, checkSchema, optionOf } from "./calls.ts";
import { Origins } from "./origins.ts";
import { type Node, declarationsOf, isFunction, keyName, nodesIn, positionOf, writtenBy, writtenName } from "./tree.ts";

const CALLBACK_METHODS = /^(?:map|flatMap|forEach|filter|some|every|reduce(?:Right)?|find(?:Last)?(?:Index)?|from)$/;
const REDUCE_ADVICE = "use a loop: `let total = 0; for (const item of items) { total += await step(item); }`";

const isStartOfReduce = (call: Node | undefined, operand: Node): boolean =>
  call?.type === "CallExpression" &&
  call.arguments[1] === operand &&
  call.callee.type === "MemberExpression" &&
  /^reduce(?:Right)?$/.test(keyName(call.callee) ?? "");

export class NameChecker {
  /** The calls that are returned from inside `try` without `await`. That `try` does not see them fail. */
  readonly returnedInTry = new Set<Node>();
  readonly #bindings: Bindings;
  readonly #builtins: ReadonlyMap<string, Value>;
  readonly #checker: CallChecker;
  readonly #origins: Origins;
  readonly #final: Node | undefined;

  constructor(bindings: Bindings, builtins: ReadonlyMap<string, Value>, checker: CallChecker) {
    this.#bindings = bindings;
    this.#builtins = builtins;
    this.#checker = checker;
    this.#origins = new Origins(bindings);
    this.#final = finalExpression(bindings.nodes[0] as ast.Program);
  }

  check(): void {
    this.#checkFinalCatch();
    for (const node of this.#bindings.nodes) {
      for (const { id } of this.#checker.standard ? declarationsOf(node) : [])
        if (this.#builtins.has(id.name)) this.#checker.error("L2002", id, `\`${id.name}\` is a built-in name`);
      for (const target of writtenBy(node)) this.#checkWrite(target, node);
      if (node.type === "Identifier") this.#checkUse(node);
      else if (node.type === "MemberExpression") this.#checkMember(node);
      else if (node.type === "CallExpression") this.#checkCall(node);
      else if (node.type === "NewExpression") this.#checkNew(node);
      else if (node.type === "ClassDeclaration" || node.type === "ClassExpression") this.#checkParentClass(node);
    }
  }

  #checkUse(node: ast.Identifier): void {
    const { error, standard } = this.#checker;
    const name = writtenName(node);
    const binding = this.#bindings.of(node);
    if (binding) {
      const isEarly =
        node !== binding.id &&
        node.start < binding.usableFrom &&
        positionOf(node).imported === positionOf(binding.id).imported &&
        this.#bindings.functionOf(binding.owner) === this.#bindings.functionOf(node);
      if (isEarly) error("L2004", node, `\`${name}\` is used before its declaration`);
      return;
    }
    if (this.#builtins.has(name) || name === "cotal") return;
    const advice = adviceForGlobal(name, standard);
    // `new` is reported already, so `new Error(...)` needs no second error for `Error`.
    if (standard && name === "Error" && this.#bindings.parentOf(node)?.type === "NewExpression") return;
    if (name === "Promise") {
      error(
        "L2011",
        node,
        undefined,
        standard ? undefined : "await a call of `Promise.all`, `allSettled`, `race`, `any`, `resolve` or `reject`",
      );
    } else if (advice) error("L2012", node, `\`${name}\` is not available in a workflow`, advice);
    else error("L2001", node, `\`${name}\` is not defined`);
  }

  #checkWrite(target: Node, writer: Node): void {
    const { error, standard } = this.#checker;
    let root = target;
    while (root.type === "MemberExpression") root = root.object;
    if (root.type !== "Identifier") return;
    const binding = this.#bindings.of(root);
    const isBuiltin = !binding && (root.name === "cotal" || this.#builtins.has(root.name));
    const isConstant = isBuiltin || binding?.constant === true || (standard && binding?.owner.type === "CatchClause");
    if (root !== target) {
      if (isBuiltin) error("L2031", target, `\`${root.name}\` is frozen`);
    } else if (isConstant && writer.type !== "UnaryExpression") {
      error("L2003", target, `cannot assign to the constant \`${writtenName(root)}\``);
    }
  }

  #checkMember(node: ast.MemberExpression): void {
    const { error, warning } = this.#checker;
    const name = keyName(node);
    if (name === undefined) return;
    const owner = node.object.type === "Identifier" ? this.#bindings.globalName(node.object) : undefined;
    const known = owner === "cotal" ? this.#checker.steps.cotalMembers : staticNamesOf(this.#builtins.get(owner ?? ""));
    if (known) {
      // Earlier releases accepted any member of `json`.
      const report = owner === "json" ? warning : error;
      const fix = known.length > 0 ? `use one of: ${known.join(", ")}` : "remove this use of it";
      if (!known.includes(name)) report("L2001", node.property, `\`${owner}\` has no member \`${name}\``, fix);
      return;
    }
    const parent = this.#bindings.parentOf(node);
    const methods = this.#checker.standard ? STANDARD_METHOD_NAMES : METHOD_NAMES;
    const isCalled = parent?.type === "CallExpression" && parent.callee === node && !parent.optional;
    // Only a warning: a record may get the field under a computed name.
    const isIndex = /^\d+$/.test(name);
    if (isCalled && !isIndex && owner === undefined && !methods.has(name) && !this.#bindings.fields.has(name))
      warning(
        "L4014",
        node.property,
        `no value has a method \`${name}\`${this.#checker.standard ? " in language 2" : ""}, so this call will fail`,
        adviceForMethod(name, this.#checker.standard),
      );
  }

  #checkNew({ callee }: ast.NewExpression): void {
    if (this.#checker.standard) return;
    const builtin = this.#builtins.get(this.#bindings.globalName(callee) ?? "");
    if (isFunction(this.#bindings.definitionOf(callee)) || (builtin instanceof Fn && !builtin.traits?.construct))
      this.#checker.error("L1019", callee, "`new` needs a class", "call the function without `new`, or write a class");
  }

  #checkParentClass({ superClass }: ast.Class): void {
    const name = superClass && this.#bindings.globalName(superClass);
    if (superClass && name && this.#builtins.has(name) && !name.endsWith("Error"))
      this.#checker.error(
        "L1029",
        superClass,
        `a class cannot extend \`${name}\``,
        "keep the value in a field instead",
      );
  }

  #checkCall(node: ast.CallExpression): void {
    this.#checkAwaited(node);
    this.#checkCallback(node);
    const builtin = builtinCalled(node, this.#bindings);
    if (builtin === undefined) return;
    checkCall(builtin, node, this.#checker);
    if (builtin === "ask") this.#checkSchema(node);
    const target = this.#builtins.get(builtin);
    const limit = (target instanceof Fn && target.traits?.maxArguments) || Infinity;
    const extra = node.arguments[limit];
    if (extra && !this.#checker.steps.findSignature(builtin) && extra.type !== "SpreadElement")
      this.#checker.warning(
        "L4016",
        extra,
        `\`${builtin}\` does not take this argument, so the call will fail`,
        "remove it",
      );
  }

  #checkAwaited(node: ast.CallExpression): void {
    const { error, warning, standard } = this.#checker;
    const asynchrony =
      asynchronyOf(node, this.#bindings) ?? (this.#origins.mayBeAsync(node.callee) ? "likely" : undefined);
    if (asynchrony === undefined || builtinCalled(node, this.#bindings) === `${INTRINSIC}setTimeout`) return;
    const [receiver, operand] = receiverOf(node, this.#bindings);
    // The parser replaces a misplaced `await`, which it has already reported, with `~`.
    if (receiver?.type === "AwaitExpression" || (receiver?.type === "UnaryExpression" && receiver.operator === "~"))
      return;
    if (receiver?.type === "ArrowFunctionExpression" && receiver.body === operand) return;
    if (receiver?.type === "ReturnStatement") {
      if (asynchrony === "likely" || !isInTry(node, this.#bindings)) return;
      this.returnedInTry.add(node);
      if (!standard)
        warning("L2013", node, "as in JavaScript, `try` does not see this call fail", "write `return await`");
    } else if (standard || operand !== this.#final) {
      if (asynchrony === "likely")
        warning("L2013", node, "this call is not awaited, but unlike JavaScript the workflow waits for it here");
      else if (isStartOfReduce(receiver, operand))
        error("L2013", node, "`reduce` cannot start from a promise", REDUCE_ADVICE);
      else
        error(
          "L2013",
          node,
          undefined,
          standard ? "add `await`; to run steps concurrently, use `parallel` or `fanOut`" : undefined,
        );
    }
  }

  /** After `main().catch(console.error)`, a run whose work has failed would be shown as completed. */
  #checkFinalCatch(): void {
    const call = this.#final?.type === "AwaitExpression" ? this.#final.argument : this.#final;
    if (call?.type !== "CallExpression" || builtinCalled(call, this.#bindings) !== `${INTRINSIC}then`) return;
    const [, , handler] = call.arguments;
    const reports = (node: Node): boolean =>
      node.type === "ThrowStatement" || builtinCalled(node, this.#bindings) === "output";
    if (handler && !nodesIn(this.#bindings.definitionOf(handler) ?? handler).some(reports))
      this.#checker.warning("L2105", handler);
  }

  #checkCallback({ callee, arguments: args }: ast.CallExpression): void {
    if (this.#checker.standard || callee.type !== "MemberExpression") return;
    const method = keyName(callee) ?? "";
    const callback = args[method === "from" ? 1 : 0];
    if (!callback || !CALLBACK_METHODS.test(method) || !this.#origins.mayBeAsync(callback)) return;
    if (!this.#origins.mayHaveOwnMethod(callee.object, method)) this.#checker.warning("L2102", callback);
  }

  /** `checkCall` sees only a schema that is written out in the call. */
  #checkSchema({ arguments: [, argument] }: ast.CallExpression): void {
    const options = argument && this.#bindings.definitionOf(argument);
    const written = optionOf(options, "schema");
    const schema = written && this.#bindings.definitionOf(written);
    if (written && schema && (schema !== written || options !== argument)) checkSchema(written, schema, this.#checker);
  }
}
