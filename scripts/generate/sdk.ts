/** Generates the SDK reference from the declarations and doc comments of the package's exports. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type SyntaxNode, child, children, parseSource, resolveImport } from "../check/source.ts";
import { type Generated, ROOT } from "./generated.ts";
import { code, codeBlock, page } from "./markdown.ts";

const ENTRY_POINTS = {
  cotal: "shared/client/index.ts",
  "cotal/endpoint": "shared/endpoint/index.ts",
  "cotal/signing": "shared/client/signing/index.ts",
  "cotal/runs": "shared/client/runs/index.ts",
  "cotal/serving": "shared/serving/index.ts",
  "cotal/agents": "shared/client/agents/index.ts",
  "cotal/signed-in": "cli/signed-in.ts",
};

const INTRO = `# SDK

The package's exports, as ES modules. Start with [connect](#connect), [SessionOptions](#sessionoptions) and
[Session](#session), or with the [SDK guide](../guides/sdk.md). Helper types that are not exported are in the package's
type declarations, which need \`@types/node\`. Section signs (§) refer to the [protocol](protocol.md#section-numbers).`;

type Declaration = { readonly name: string; readonly doc: string; readonly signature: string };

export function generateSdk(): Generated[] {
  const blocks = [INTRO];
  for (const [entry, file] of Object.entries(ENTRY_POINTS)) {
    // A constant and a type can share a name.
    const byName = Map.groupBy(exportsOf(file), (declaration) => declaration.name);
    blocks.push(`## ${code(entry)}`);
    for (const [name, declarations] of byName) {
      const docs = declarations.map(({ doc }) => doc).filter((doc) => doc !== "");
      blocks.push(`### ${name}`, ...docs, codeBlock("ts", declarations.map(({ signature }) => signature).join("\n")));
    }
  }
  return [{ file: "docs/reference/sdk.md", text: page(...blocks) }];
}

/** Yields a file's exported declarations, following re-exports. */
function* exportsOf(file: string): Generator<Declaration> {
  const text = readFileSync(join(ROOT, file), "utf8");
  let previousEnd = 0;
  for (const statement of children(parseSource(file, text).program, "body")) {
    const doc = docComment(text.slice(previousEnd, statement.start));
    previousEnd = statement.end;
    const declaration = child(statement, "declaration");
    if (declaration !== undefined) {
      const id = child(children(declaration, "declarations")[0] ?? declaration, "id");
      yield { name: String(id?.["name"]), doc, signature: signatureOf(declaration, text) };
    } else if (statement.type === "ExportNamedDeclaration") {
      const target = resolveImport(file, String(child(statement, "source")?.["value"]));
      const candidates = target === undefined ? [] : [...exportsOf(target)];
      for (const specifier of children(statement, "specifiers")) {
        const name = String(child(specifier, "exported")?.["name"]);
        const found = candidates.filter((candidate) => candidate.name === child(specifier, "local")?.["name"]);
        if (found.length === 0) yield { name, doc, signature: text.slice(statement.start, statement.end) };
        for (const original of found) yield { ...original, name };
      }
    }
  }
}

/** Returns a declaration's source without function and method bodies. */
function signatureOf(node: SyntaxNode, text: string): string {
  const body = child(node, "body") ?? child(node, "value", "body");
  if (body?.type === "BlockStatement") return `${text.slice(node.start, body.start).trimEnd()};`;
  if (body?.type !== "ClassBody") return text.slice(node.start, node.end);
  const members = children(body, "body").map((member) => `  ${signatureOf(member, text)}\n`);
  return `${text.slice(node.start, body.start)}{\n${members.join("")}}`;
}

/** Returns the content of the doc comment that the text ends with, if any. */
function docComment(text: string): string {
  const [, comment = ""] = /[^]*\/\*\*([^]*)\*\/\n$/.exec(text) ?? [];
  return comment.replaceAll(/^ \* ?/gm, "").trim();
}
