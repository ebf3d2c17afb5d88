/** Describes TypeScript types, with the compiler's API. */
import {
  type Checker,
  type Signature,
  SignatureKind,
  SymbolFlags,
  type Type,
  TypeFlags,
} from "typescript/unstable/sync";
import { type Description, OTHER_FIELDS, type Shape, type Variant, mergeVariants } from "./shape.ts";

const PRIMITIVES = [
  [TypeFlags.Any | TypeFlags.Unknown, "any"],
  [TypeFlags.StringLike, "string"],
  [TypeFlags.NumberLike, "number"],
  [TypeFlags.BigIntLike, "bigint"],
  [TypeFlags.ESSymbolLike, "symbol"],
  [TypeFlags.Null, "null"],
  [TypeFlags.VoidLike, "undefined"],
] as const;

const BOOLEANS = ["true", "false"];

/** Library types whose first type argument is what they contain. The others are compared only by name. */
const CONTAINERS =
  /^(?:Promise|PromiseLike|(?:Async)?(?:Iterable|Iterator|IterableIterator|Generator)|(?:Readonly)?(?:Set|Map))$/;

const isUndefined = (type: Type) => (type.flags & TypeFlags.VoidLike) !== 0;

/** Returns the variants of a union. A type parameter stands for its constraint. */
export function membersOf(checker: Checker, type: Type | undefined): Type[] {
  if (type === undefined) return [checker.getUnknownType()];
  if (type.isUnionType()) return type.getTypes().flatMap((member) => membersOf(checker, member));
  if (type.flags & TypeFlags.Never) return [];
  if (type.flags & TypeFlags.InstantiableNonPrimitive) return membersOf(checker, checker.getBaseConstraintOfType(type));
  return [type];
}

function primitiveName(type: Type): string | undefined {
  if (type.isStringLiteralType() || type.isNumberLiteralType() || type.isBooleanLiteralType())
    return JSON.stringify(type.value);
  // A branded string is a string.
  if (type.isIntersectionType()) return type.getTypes().map(primitiveName).find(Boolean);
  return PRIMITIVES.find(([flags]) => type.flags & flags)?.[1];
}

function libraryName(type: Type): string | undefined {
  const symbol = type.getSymbol();
  if (symbol === undefined || !(symbol.flags & (SymbolFlags.Class | SymbolFlags.Interface))) return undefined;
  return symbol.declarations.every(({ path }) => path.includes("/node_modules/")) ? symbol.name : undefined;
}

type Parts = Map<string, { types: Type[]; isRequired: boolean }>;

/** JSON does not tell `undefined` from a missing field, and callers rarely do. */
function optionalPart(checker: Checker, type: Type | undefined, isOptional: boolean) {
  const members = membersOf(checker, type);
  const types = members.filter((member) => !isUndefined(member));
  return { types, isRequired: !isOptional && types.length === members.length };
}

function fieldsOf(checker: Checker, type: Type): Parts {
  const parts: Parts = new Map();
  const fields = checker.getPropertiesOfType(type).filter(({ name }) => !/^(?:_*#|prototype$)/.test(name));
  const types = checker.getTypeOfSymbol(fields);
  for (const [index, { name, flags }] of fields.entries()) {
    const part = optionalPart(checker, types[index], (flags & SymbolFlags.Optional) !== 0);
    // The name of a symbol ends in a number that differs between programs.
    if (part.types.length > 0) parts.set(`.${name.replace(/@\d+$/, "")}`, part);
  }
  const others = checker.getIndexInfosOfType(type).flatMap(({ valueType }) => membersOf(checker, valueType));
  if (others.length > 0) parts.set(OTHER_FIELDS, { types: others, isRequired: false });
  return parts;
}

function signatureParts(checker: Checker, signature: Signature): Parts {
  const parts: Parts = new Map();
  const parameters = signature.getParameters();
  for (const [index, parameter] of parameters.entries()) {
    const declaration = parameter.valueDeclaration?.resolve();
    const hasDefault = declaration !== undefined && "initializer" in declaration && Boolean(declaration.initializer);
    const isRest = signature.hasRestParameter && index === parameters.length - 1;
    parts.set(`(${index})`, optionalPart(checker, checker.getTypeOfSymbol(parameter), hasDefault || isRest));
  }
  parts.set("()", { types: membersOf(checker, checker.getReturnTypeOfSignature(signature)), isRequired: false });
  return parts;
}

/** A type's name, and its parts. A function has a variant for each overload. */
type Member = { readonly name: string; readonly variants: readonly Variant<Type>[] };

function describeMember(checker: Checker, type: Type): Member {
  const primitive = primitiveName(type);
  if (primitive !== undefined) return { name: primitive, variants: [] };
  const contents = () => {
    const all = type.isTypeReference() ? checker.getTypeArguments(type) : [];
    const isMap = libraryName(type)?.endsWith("Map") === true;
    const held = checker.isTupleType(type) ? all : all.slice(Number(isMap), Number(isMap) + 1);
    return [new Map([["[]", { types: held.flatMap((each) => membersOf(checker, each)), isRequired: false }]])];
  };
  if (checker.isArrayType(type) || checker.isTupleType(type)) return { name: "array", variants: contents() };
  const library = libraryName(type);
  if (library !== undefined) return { name: library, variants: CONTAINERS.test(library) ? contents() : [] };
  const fields = fieldsOf(checker, type);
  const kinds = [SignatureKind.Call, SignatureKind.Construct];
  const signatures = kinds.flatMap((kind) => checker.getSignaturesOfType(type, kind));
  if (signatures.length === 0) return { name: "object", variants: [fields] };
  return {
    name: "function",
    variants: signatures.map((each) => new Map([...fields, ...signatureParts(checker, each)])),
  };
}

/** Each question to the compiler is a request to another process. */
const knownMembers = new WeakMap<Type, Member>();

function memberOf(checker: Checker, type: Type): Member {
  const member = knownMembers.get(type) ?? describeMember(checker, type);
  knownMembers.set(type, member);
  return member;
}

/** The shape of the union of `members`, which come from `membersOf`. */
export function typeShape(checker: Checker, members: readonly Type[]): Shape {
  const distinct = [...new Set(members)];
  const describe = (): Description => {
    const described = distinct.map((member) => memberOf(checker, member));
    const variants = described.flatMap((member) => member.variants);
    const names = described.map(({ name }) => name);
    // The compiler treats a boolean as a union of two constants.
    const isBoolean = BOOLEANS.every((name) => names.includes(name));
    return {
      types: new Set(names.map((name) => (isBoolean && BOOLEANS.includes(name) ? "boolean" : name))),
      parts: mergeVariants(variants, (nested) => typeShape(checker, nested)),
    };
  };
  return { id: `type ${distinct.map(({ id }) => id).join()}`, describe };
}
