/**
 * Generates the metrics reference from calls such as `metrics.counter({ name, help, labels })`. It reads the source
 * because a running daemon registers some metrics only under certain settings.
 */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";
import { HOLE, type SyntaxNode, child, children, literalText, parseSource, walk } from "../check/source.ts";
import { type Generated, ROOT } from "./generated.ts";
import { code, page, table } from "./markdown.ts";

const TYPES = ["counter", "gauge", "histogram"];

const INTRO = `# Metrics

Each daemon serves these at \`/metrics\`, with the standard \`process_*\` and \`nodejs_*\` metrics. In a container,
\`cotal_build_info\` has the digest of its source in the label \`build\`. Labels never contain a
principal, channel or secret. After 100 distinct values of a label, further ones become \`other\`.
[Monitoring](../operate/monitoring.md) says which to watch, and the [glossary](glossary.md) defines
the terms, such as primary auth process, ledger and member group.

The label \`code\` is an [error code](errors.md#error-codes), \`group\` is a member group, and \`listener\` (or \`face\`) is a listener of the
token exchange: \`loopback\` or \`public\`.`;

/** The folders from which the application adds to a program's metrics. */
const ADDED: Readonly<Record<string, string>> = {
  "services/manager": "coding/manager",
  "services/workflow": "coding/steps",
  "cli/webhooks/triggers": "coding/cli/triggers",
};

export function generateMetrics(): Generated[] {
  const text = page(
    INTRO,
    "## Every daemon",
    metricsTable("shared", "<daemon>"),
    ...DAEMON_NAMES.flatMap((name) => [`## ${code(name)}`, metricsTable(`services/${name}`, name)]),
    "## `notifier`",
    "[`cotal notify serve`](../teams/notifications.md) has only these metrics.",
    metricsTable("cli/webhooks/notify", "notifier"),
    "## `triggers`",
    "[`cotal run trigger serve`](../coding/triggers.md) has only these metrics.",
    metricsTable("cli/webhooks/triggers", "triggers"),
    "After its first [A2A](../teams/publish-a2a.md) call, it also has:",
    metricsTable("cli/a2a", "triggers"),
    "## `console`",
    "The [console](../teams/console.md)'s server has only these metrics, on `COTAL_CONSOLE_METRICS_PORT`.",
    metricsTable("console/server", "console"),
  );
  return [{ file: "docs/reference/metrics.md", text }];
}

function metricsTable(directory: string, daemon: string): string {
  const rows = globSync(
    [directory, ADDED[directory] ?? []].flat().map((each) => `${each}/**/*.ts`),
    { cwd: ROOT },
  )
    .toSorted((a, b) => Number(a.startsWith("coding/")) - Number(b.startsWith("coding/")) || a.localeCompare(b))
    .flatMap((file) => [...metricRows(file, `cotal_${daemon}_`)]);
  return rows.length === 0 ? "No additional metrics." : table(["Name", "Type", "Labels", "Meaning"], rows);
}

function* metricRows(file: string, prefix: string): Generator<string[]> {
  const text = readFileSync(join(ROOT, file), "utf8");
  if (!TYPES.some((type) => text.includes(`.${type}`))) return;
  const nodes = walk(parseSource(file, text).program);
  for (const node of nodes) {
    const type = String(child(node, "callee", "property")?.["name"]);
    if (!TYPES.includes(type)) continue;
    const properties = children(children(node, "arguments")[0], "properties");
    const fields = new Map(properties.map((property) => [child(property, "key")?.["name"], child(property, "value")]));
    const [name, help] = [fields.get("name"), fields.get("help")].map((value) => value && literalText(value));
    if (name === undefined || help === undefined) throw new Error(`${file}: a ${type} needs a literal name and help`);
    if (help.includes(HOLE)) throw new Error(`${file}: the help of ${name} must have no placeholder`);
    const labels = labelsOf(fields.get("labels"), nodes).map(code);
    yield [code(name.replace(HOLE, prefix)), type, labels.join(", "), help];
  }
}

/** Reads a list of labels, which may name or spread a constant of the same file. */
function labelsOf(node: SyntaxNode | undefined, nodes: readonly SyntaxNode[]): string[] {
  if (node === undefined) return [];
  if (node.type === "Literal") return [String(node["value"])];
  if (node.type === "ArrayExpression") return children(node, "elements").flatMap((each) => labelsOf(each, nodes));
  if (node.type === "SpreadElement") return labelsOf(child(node, "argument"), nodes);
  if (node.type === "TSAsExpression") return labelsOf(child(node, "expression"), nodes);
  const declarations = node.type === "Identifier" ? nodes.filter(({ type }) => type === "VariableDeclarator") : [];
  const constant = declarations.find((each) => child(each, "id")?.["name"] === node["name"]);
  if (constant === undefined) throw new Error(`cannot read a metric's labels from a node of the type ${node.type}`);
  return labelsOf(child(constant, "init"), nodes);
}
