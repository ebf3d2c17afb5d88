/**
 * Compiles classes. An instance is a record that holds only its fields, so it is JSON like any other. Its methods are
 * found through `classes`, as are its getters. Its private members are in a record of their own. A class extends another class or an error type.
 */
import type * as ast from "acorn";
import { constructorOf, getMember, getMethod, hasMember, setMember } from "../library/members.ts";
import { type Eventual, after, iterate } from "../runtime/eventual.ts";
import { Halt, SIZE } from "../runtime/meter.ts";
import { construct } from "../runtime/operators.ts";
import {
  type Context,
  Fn,
  type Value,
  type ValueRecord,
  callable,
  created,
  describe,
  errorTypeOf,
  fault,
  inherit,
  isPrimitive,
  privateMembers,
  unsupported,
} from "../runtime/values.ts";
import { type Node, identifierAt, keyName, writtenName } from "../syntax/tree.ts";
import { type Closure, type Env, type Scope, chain, childScope, createEnv, sourceOf, variable } from "./scope.ts";

const MAX_ANCESTORS = 16;

function bind(target: Value, self: Value): Value {
  const method = target instanceof Fn ? target.traits?.callOn : undefined;
  return method ? new Fn((args, context) => method(self, args, context)) : target;
}

const callOn = (target: Value, self: Value, args: Value[], context: Context): Eventual<Value> =>
  callable(bind(target, self), "the method").call(args, context);

/** The key of a `#private` member. It is never a value of the program. */
export class PrivateName extends Fn {
  /** The name with the position of the class that declares it. */
  readonly name: string;

  constructor(name: string) {
    super(() => undefined);
    this.name = name;
  }
}

/** Stands for a getter among a class's members. It is never a value of the program. */
class Getter extends Fn {}

const valueOf = (member: Value, self: Value, context: Context): Eventual<Value> =>
  member instanceof Getter ? callOn(member, self, [], context) : member;

function privatesWith(self: Value, { name }: PrivateName): ValueRecord | undefined {
  const members = isPrimitive(self) ? undefined : privateMembers.get(self);
  return members && Object.hasOwn(members, name) ? members : undefined;
}

function requirePrivates(self: Value, key: PrivateName): ValueRecord {
  const members = privatesWith(self, key);
  if (members === undefined) throw fault("L4014", `${describe(self)} has no member #${writtenName(key)}`);
  return members;
}

/** Adds a member to a class or a new instance. */
function define(self: ValueRecord | Class, key: Field[0], value: Value, context: Context): void {
  if (typeof key === "string") return setMember(self instanceof Class ? self.statics : self, key, value, context);
  if (!privateMembers.has(self)) privateMembers.set(self, created({}, context));
  setMember(privateMembers.get(self), key.name, value, context);
}

/** A field with the function that computes its initial value. */
type Field = readonly [key: string | PrivateName, initial: Value];

function setFields(self: ValueRecord | Class, fields: readonly Field[], context: Context): Eventual<undefined> {
  return iterate<never>(fields, (index) => {
    const [name, initial] = fields[index] as Field;
    return after(initial && callOn(initial, self, [], context), (value): undefined => {
      define(self, name, value, context);
    });
  });
}

const classes = new WeakMap<object, Class>();
const classOf = (value: Value): Class | undefined => (isPrimitive(value) ? undefined : classes.get(value));

class Class extends Fn {
  readonly name: string;
  readonly parent: Fn | undefined;
  /** This class and the classes that it extends, nearest first. */
  readonly lineage: readonly Class[];
  readonly statics: ValueRecord;
  readonly methods = new Map<string, Value>();
  readonly privateMethods: (readonly [PrivateName, Value])[] = [];
  readonly fields: Field[] = [];
  ownConstructor: Value;

  constructor(name: string, source: string, parent: Fn | undefined, context: Context) {
    super(
      () => {
        throw fault("L4011", `the class ${name} needs \`new\``);
      },
      source,
      {
        construct: (args, caller) => this.#construct(args, caller),
        hasInstance: (value) => classOf(value)?.lineage.includes(this) ?? false,
      },
    );
    this.name = name;
    this.parent = parent;
    this.lineage = [this, ...(parent instanceof Class ? parent.lineage : [])];
    if (this.lineage.length > MAX_ANCESTORS)
      throw new Halt("L4101", `a class extends more than ${MAX_ANCESTORS} others`);
    this.statics = created({}, context);
  }

  /** Implements `super(...)`: runs the parent's constructor, and then sets this class's fields. */
  initialiseParent(self: ValueRecord, args: Value[], context: Context): Eventual<Value> {
    const { parent, fields } = this;
    const copyError = (error: Value): void =>
      void Object.defineProperties(self, Object.getOwnPropertyDescriptors(error as ValueRecord));
    const inherited: Eventual<unknown> =
      parent instanceof Class
        ? parent.#initialise(self, args, context)
        : parent && after(construct(parent, "the parent class", args, context), copyError);
    return after(
      after(inherited, () => {
        for (const [key, method] of this.privateMethods) define(self, key, method, context);
        return setFields(self, fields, context);
      }),
      () => self,
    );
  }

  #construct(args: Value[], context: Context): Eventual<Value> {
    const errorType = this.lineage.at(-1)?.parent;
    // An `AggregateError` needs a list, and every other error type converts it to an empty message.
    const blank = errorType ? construct(errorType, "the parent class", [""], context) : created({}, context);
    return after(blank, (self) => {
      // An error always has its own `message` here, which would hide the getter.
      if (errorType && inherited(this.lineage, self, "message") instanceof Getter)
        throw unsupported("L4014", "an error cannot have a getter for `message`; pass the message to `super`");
      classes.set(self as ValueRecord, this);
      inherit(self as ValueRecord, (name) => {
        const member = inherited(this.lineage, self, name);
        if (member instanceof Getter)
          throw unsupported("L4014", `the library cannot call the getter ${name}; use a field`);
        return member;
      });
      return after(this.#initialise(self as ValueRecord, args, context), () => self);
    });
  }

  #initialise(self: ValueRecord, args: Value[], context: Context): Eventual<Value> {
    const { ownConstructor, parent } = this;
    if (ownConstructor === undefined) return this.initialiseParent(self, args, context);
    return after(parent ? undefined : this.initialiseParent(self, [], context), () =>
      callOn(ownConstructor, self, args, context),
    );
  }
}

/** Returns a method or static member of the classes, for an instance or a class. */
function inherited(lineage: readonly Class[], self: Value, name: Value): Value {
  const key = typeof name === "number" ? String(name) : name;
  if (typeof key !== "string") return undefined;
  if (!(self instanceof Class))
    return key === "constructor" ? lineage[0] : lineage.find(({ methods }) => methods.has(key))?.methods.get(key);
  if (key === "name" && !Object.hasOwn(self.statics, key)) return self.name;
  return lineage.find(({ statics }) => Object.hasOwn(statics, key))?.statics[key];
}

function classMember(self: Value, key: Value): Value {
  if (key instanceof PrivateName) return requirePrivates(self, key)[key.name];
  if (self instanceof Class) return inherited(self.lineage, self, key);
  const type = classOf(self);
  return type && isPrimitive(key) && !Object.hasOwn(self as ValueRecord, String(key))
    ? inherited(type.lineage, self, key)
    : undefined;
}

/** Implements `self[key]`, including the members of classes. */
export function readMember(self: Value, key: Value, context: Context): Eventual<Value> {
  const member = classMember(self, key);
  if (member !== undefined || self instanceof Class || key instanceof PrivateName)
    return valueOf(member, self, context);
  return getMember(self, key, context);
}

const readConstructor: typeof readMember = (self, key, context) =>
  (classOf(self) ? undefined : constructorOf(self, context)) ?? readMember(self, key, context);

/** A computed key never finds a built-in `constructor`, so that a record stays safe to use as a dictionary. */
export const readerOf = (writtenKey: string | undefined): typeof readMember =>
  writtenKey === "constructor" ? readConstructor : readMember;

/** Returns what `self[key](...)` calls, with `this` bound. */
export function readMethod(self: Value, key: Value, context: Context): Eventual<Value> {
  const member = classMember(self, key);
  if (member === undefined && !(key instanceof PrivateName))
    return after(getMethod(self, key, context), (method) => bind(method, self));
  return after(valueOf(member, self, context), (method) => bind(method, self));
}

export function writeMember(self: Value, key: Value, value: Value, context: Context): void {
  if (classMember(self, key) instanceof Getter) throw fault("L4014", "cannot set a member that has only a getter");
  if (key instanceof PrivateName) setMember(requirePrivates(self, key), key.name, value, context);
  else setMember(self instanceof Class ? self.statics : self, key, value, context);
}

export const containsMember = (key: Value, self: Value, context: Context): boolean =>
  key instanceof PrivateName
    ? privatesWith(self, key) !== undefined
    : classMember(self, key) !== undefined || hasMember(key, self, context);

export const compileThis = (node: Node, scope: Scope): ((env: Env) => Value) =>
  variable(identifierAt(node, "this") as ast.Identifier, scope).read;

/** Compiles `super` in `super(...)`, or in `super.name(...)` if there is a `key`. */
export function compileSuper(node: Node, scope: Scope, key?: Closure): Closure {
  const self = compileThis(node, scope);
  const { read } = variable(identifierAt(node, "super") as ast.Identifier, scope);
  if (key)
    return chain(key, (name, env) =>
      after(
        valueOf(inherited((read(env) as Class).lineage.slice(1), self(env), name), self(env), env.context),
        (member) => bind(member, self(env)),
      ),
    );
  return (env) =>
    new Fn((args, context) => (read(env) as Class).initialiseParent(self(env) as ValueRecord, args, context));
}

function parentClass(value: Value, context: Context): Eventual<Fn> {
  if (value instanceof Class) return value;
  const sample =
    value instanceof Fn && value.traits?.construct ? construct(value, "the parent class", [""], context) : undefined;
  return after(sample, (instance) => {
    if (errorTypeOf(instance) !== undefined) return value as Fn;
    const raise = value instanceof Fn || value === null ? unsupported : fault;
    throw raise("L4011", `a class can extend only a class or an error type, not ${describe(value)}`);
  });
}

/** `declared` receives the class before its static fields are computed, which may refer to it. */
export function compileClass(
  node: Node & ast.Class,
  outer: Scope,
  declared?: (value: Value, env: Env) => unknown,
): Closure {
  const { compiler } = outer;
  const scope = childScope(node, outer);
  const source = sourceOf(node, outer);
  const parent: Closure<Fn | undefined> = node.superClass
    ? chain(compiler.expression(node.superClass, outer), (value, env) => parentClass(value, env.context))
    : () => undefined;
  const members = (node.body.body as (ast.MethodDefinition | ast.PropertyDefinition)[]).map((member) => ({
    member,
    name: member.key.type === "PrivateIdentifier" ? new PrivateName(member.key.name) : (keyName(member) ?? ""),
    create: member.value ? compiler.expression(member.value, scope) : (): undefined => undefined,
  }));
  return chain(parent, (base, outerEnv) => {
    const { context } = outerEnv;
    context.meter.allocate(SIZE.object * 4 + members.length * SIZE.field);
    const type = new Class(node.id ? writtenName(node.id) : "", source, base, context);
    const env = createEnv(scope, outerEnv);
    // The scope holds `super`, and the name of a class expression.
    env.slots.fill(type);
    declared?.(type, outerEnv);
    const staticFields: Field[] = [];
    for (const { member, name, create } of members) {
      // Each is a function, so creating it never waits.
      const code = create(env) as Fn | undefined;
      const value =
        code && "kind" in member && member.kind === "get" ? new Getter(code.call, code.source, code.traits) : code;
      if (member.type === "PropertyDefinition") (member.static ? staticFields : type.fields).push([name, value]);
      else if (member.kind === "constructor") type.ownConstructor = value;
      else if (member.static) define(type, name, value, context);
      else if (name instanceof PrivateName) type.privateMethods.push([name, value]);
      else type.methods.set(name, value);
    }
    return after(setFields(type, staticFields, context), () => type);
  });
}
