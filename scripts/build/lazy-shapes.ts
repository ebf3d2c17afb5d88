import type { Plugin } from "rolldown";
import { type ESTree, Visitor } from "rolldown/utils";

const OBJECT_SCHEMA = /\bz\s*\.(?:object|strictObject|looseObject)\(/;
const IS_OBJECT_SCHEMA = new RegExp(`^${OBJECT_SCHEMA.source}`);

/**
 * Turns the computed fields of module-level Zod object schemas into getters, which Zod evaluates when the schema is
 * first used. Each program loads thousands of schemas and uses few, and building them all takes time and memory.
 */
export function lazyShapes(): Plugin {
  return {
    name: "lazy-shapes",
    transform: {
      filter: { id: { include: /\.ts$/, exclude: /node_modules/ }, code: OBJECT_SCHEMA },
      handler(code) {
        return withGetters(code, this.parse(code, { lang: "ts" }));
      },
    },
  };
}

export function withGetters(code: string, program: ESTree.Program): string {
  const edits: { readonly from: number; readonly to: number; readonly text: string }[] = [];
  // A schema in a function, class or loop may depend on values that change.
  let depth = 0;
  const [enter, exit] = [(): void => void (depth += 1), (): void => void (depth -= 1)];
  const scopes = ["FunctionDeclaration", "FunctionExpression", "ArrowFunctionExpression", "ClassBody", "ForStatement"];
  new Visitor({
    ...Object.fromEntries(scopes.flatMap((type) => [[type, enter] as const, [`${type}:exit`, exit] as const])),
    CallExpression: ({ start, arguments: [shape] }) => {
      if (depth > 0 || shape?.type !== "ObjectExpression") return;
      const callee = code.slice(start, shape.start).trimEnd();
      if (IS_OBJECT_SCHEMA.exec(callee)?.[0] !== callee) return;
      // After a spread or a computed key, V8 defines getters out of order, which would change a contract's digest.
      if (shape.properties.some((field) => field.type !== "Property" || field.computed)) return;
      for (const field of shape.properties) {
        if (field.type !== "Property" || field.value.type !== "CallExpression") continue;
        const key = code.slice(field.key.start, field.key.end);
        edits.push(
          { from: field.start, to: field.value.start, text: `get ${key}() { return ` },
          { from: field.value.end, to: field.end, text: "; }" },
        );
      }
    },
  }).visit(program);
  return edits
    .toSorted((a, b) => b.from - a.from)
    .reduce((text, edit) => text.slice(0, edit.from) + edit.text + text.slice(edit.to), code);
}
