/** Generates the SDK reference from the declarations and doc comments of the package's exports. */
import { type Declaration, exportsOf, resolve } from "./declarations.ts";
import type { Generated } from "./generated.ts";
import { code, codeBlock, page, table } from "./markdown.ts";

const ENTRY_POINTS = [
  ["cotal", "shared/sdk/index.ts", "Connect, [send and receive messages](../teams/sdk.md), and call endpoints."],
  ["cotal/endpoint", "shared/sdk/endpoint/index.ts", "Declare and [host an endpoint](../services/endpoints.md)."],
  [
    "cotal/signing",
    "shared/delegation/client/index.ts",
    "Sign and verify JSON documents (artifacts), such as [handles](../services/handles.md) and [receipts](../services/receipts.md).",
  ],
  ["cotal/runs", "shared/workflows/client/index.ts", "Start and control [workflow runs](../teams/workflows.md)."],
  ["cotal/serving", "shared/serving/index.ts", "Send and handle [signed commands over HTTP](../services/serving.md)."],
  ["cotal/agents", "exports/source/agents.ts", "Spawn and control [managed agents](../teams/teams.md)."],
  ["cotal/signed-in", "shared/local/signed-in.ts", "Connect with the sign-in that the CLI has stored."],
] as const;

const INTRO = `# SDK

The package's exports, as ES modules. Start with [connect](#connect), [SessionOptions](#sessionoptions) and
[Session](#session), or with the [SDK guide](../teams/sdk.md). The [glossary](glossary.md) defines the terms.
Section signs (§) refer to the [protocol](protocol.md#section-numbers). The type declarations need \`@types/node\`.`;

const NOTATION = `A type that you cannot import by name is shown after \`// Not exported\`, under the module's first export that uses it.
For example, [AskItem](#askitem) shows \`ItemBase\`, which has the fields and methods of every received message.

Many types are shown as the [Zod](https://zod.dev) schema that defines them: read \`z.object({ a: z.string().optional() })\`
as \`{ a?: string }\`. In a schema, \`count\` is any non-negative integer, including IDs and times. \`time\`, \`deadline\`,
\`sequence\` and \`groupCount\` are also numbers. Other lower-case names that are not shown, such as \`id\`, \`token\`, \`hex\` and
\`decimal\`, are strings of a fixed format.`;

/** Internal types, and tables that a doc comment summarises or links to. */
const OMITTED: ReadonlySet<string> = new Set([
  "Args",
  "Authenticator",
  "Command",
  "CommandName",
  "CredentialProvider",
  "FAMILIES",
  "Obligations",
  "REFUSALS",
  "Result",
  "SchemaClosure",
]);

/** Captures a name that is not a property, a key or a call. The other alternatives skip comments and strings. */
const REFERENCE = /\/\*[^]*?\*\/|\/\/.*|"[^"\n]*"|(?<![\w$]|[^.]\.)((?:shape\.)?[A-Za-z]\w*)\b(?!\??:|\()/g;
const SCALAR_CONSTANT = /^const [A-Z_]+ = ("[^"]*"|[\d_ *]+);$/;
const INFERRED_TYPE = /^type (\w+) = (?:z\.infer<typeof \1>|\(typeof \1\)\[keyof typeof \1\]);$/;

export function generateSdk(): Generated[] {
  const entries = ENTRY_POINTS.map(([entry, file, purpose]) => ({ entry, purpose, exports: exportsOf(file) }));
  const index = entries.map(({ entry, purpose }) => [`[${code(entry)}](#${entry.replace("/", "")})`, purpose]);
  const blocks = [INTRO, table(["Module", "Use it to"], index), NOTATION];
  const exported = entries.flatMap(({ exports }) => exports.map(([, declaration]) => declaration));
  const firstEntry = new Map<Declaration, string>();
  for (const { entry, exports } of entries) {
    blocks.push(`## ${code(entry)}`);
    const covered = new Set(exported);
    for (const [name, declaration] of exports) {
      const first = firstEntry.get(declaration);
      blocks.push(`### ${name}`);
      if (first === undefined) blocks.push(...describe(declaration, covered));
      else blocks.push(`The same as [${name}](#${name.toLowerCase()}) in ${code(first)}.`);
      firstEntry.set(declaration, first ?? entry);
    }
  }
  return [{ file: "docs/reference/sdk.md", text: page(...blocks) }];
}

function describe(declaration: Declaration, covered: Set<Declaration>): string[] {
  const supporting = [...supportingTypes(declaration, covered)].map(({ file, comments, signatures }) => {
    const informative = signatures.filter((signature) => !INFERRED_TYPE.test(signature));
    return [...comments, render(file, informative)].join("\n");
  });
  const source = [render(declaration.file, declaration.signatures)];
  if (supporting.length > 0) source.push("// Not exported", ...supporting);
  return [...declaration.comments.map(prose), codeBlock("ts", source.join("\n\n"))];
}

/** Yields the types that a declaration is built from, unless they are in `covered`, and adds them to it. */
function* supportingTypes({ file, signatures }: Declaration, covered: Set<Declaration>): Generator<Declaration> {
  for (const [, name] of signatures.join("\n").matchAll(REFERENCE)) {
    const used = name === undefined ? undefined : resolve(file, name);
    if (used === undefined || covered.has(used) || !isWorthShowing(used)) continue;
    covered.add(used);
    yield used;
    yield* supportingTypes(used, covered);
  }
}

/** False for constants that `render` inlines, regular expressions, and lower-case schemas of one string or number. */
function isWorthShowing({ name, signatures: [source = ""] }: Declaration): boolean {
  if (OMITTED.has(name) || SCALAR_CONSTANT.test(source)) return false;
  if (/^[A-Z_]+$/.test(name)) return /= [[{]/.test(source);
  return /^[A-Z]/.test(name) || /^const \w+ = (?:\{|z\.\w*(?:[Oo]bject|array)\()/.test(source);
}

/** Replaces constants by their values, and drops the namespace from `shape.Name`. */
function render(file: string, signatures: readonly string[]): string {
  return signatures.join("\n").replaceAll(REFERENCE, (match, name: string | undefined) => {
    const used = name === undefined ? undefined : resolve(file, name);
    return SCALAR_CONSTANT.exec(used?.signatures[0] ?? "")?.[1] ?? name?.replace("shape.", "") ?? match;
  });
}

/** Converts a doc comment to Markdown. The path of a manual page becomes a link. A tag must come last. */
function prose(comment: string): string {
  return comment
    .slice("/**".length, -"*/".length)
    .replaceAll(/^ \* ?/gm, "")
    .replace(/^@see (\S+)/m, "\nExample: $1")
    .replace(/^@example\s([^]*)/m, (_, example: string) => `\nExample:\n\n${codeBlock("js", example.trim())}`)
    .replaceAll(/docs\/([\w/-]+\.md)(#[\w-]+)?/g, "[$1](../$1$2)");
}
