/** Lists the fields of a step's input that its hash covers. */
import { z } from "zod";
import { STEPS } from "../../shared/application/language.ts";
import { canonicalDigest } from "../../shared/core/contract/canonical.ts";

type Shape = { properties?: Record<string, Shape>; items?: Shape; anyOf?: Shape[]; enum?: string[] };

/** Constants count too, because an earlier release refuses one that it does not know. */
function hashedPaths(shape: Shape, path: string, unhashed?: ReadonlySet<string>): string[] {
  const fields = Object.entries(shape.properties ?? {}).filter(([name]) => unhashed?.has(name) !== true);
  const inner = [...(shape.anyOf ?? []), ...(shape.items === undefined ? [] : [shape.items])];
  return [
    path,
    ...(shape.enum ?? []).map((constant) => `${path}=${constant}`),
    ...fields.flatMap(([name, field]) => hashedPaths(field, `${path}.${name}`, unhashed)),
    ...inner.flatMap((each) => hashedPaths(each, path, unhashed)),
  ];
}

export function digestOfHashedInputs(kind: string): string {
  const { params, options, hashed } = STEPS.signatureOf(kind);
  const fields = new Map([...params, ...options]);
  // An earlier release refuses a program that uses this option, and the hash of any other program does not have it.
  const released = hashed.filter((name) => name !== "jsonSchema");
  const paths = released.flatMap((name) => {
    const { schema = z.unknown(), unhashed } = fields.get(name) ?? {};
    return hashedPaths(z.toJSONSchema(schema, { io: "input", unrepresentable: "any" }) as Shape, name, unhashed);
  });
  // `since` had only one value, which `hashedPaths` does not list. A step with that value has the same hash as before.
  return canonicalDigest([...new Set(paths)].filter((path) => !path.startsWith("since=")).toSorted());
}
