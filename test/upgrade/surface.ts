/**
 * Lists the public names of this checkout, one per line. To record a release, start a space from it and run
 * `node test/upgrade/surface.ts STATE_DIRECTORY > test/upgrade/surface.txt`.
 */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { COMMAND_GROUPS } from "../../cli/command-table.ts";
import { CliPath } from "../../cli/console/messages.ts";
import { Exit } from "../../cli/core/exit.ts";
import { createProgram } from "../../cli/run.ts";
import { readStackRecord } from "../../shared/local/stack-record.ts";
import manifest from "../../package.json" with { type: "json" };
import { child, children, parseSource, resolveImport } from "../../scripts/check/source.ts";
import { generateMetrics } from "../../scripts/generate/metrics.ts";
import { UNAUTHENTICATED_PATHS } from "../../services/auth/edge/http-refusals.ts";
import { PersonaFields } from "../../shared/agents/files/persona.ts";
import { AGENT_PATH_PREFIX, ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { ErrorCode } from "../../shared/core/contract/errors.ts";
import type { ClusterDeclaration } from "../../shared/endpoints/contract/schema/declare.ts";
import { ServingRoute } from "../../shared/serving/contract/http-shapes.ts";
import { fieldsOf } from "./schema-fields.ts";

const ROOT = join(import.meta.dirname, "..", "..");

const read = (file: string) => readFileSync(join(ROOT, file), "utf8");
const captures = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map((match) => match[1] ?? "");
const labelled = (label: string, names: readonly string[]) => names.map((name) => `${label} ${name}`);

function exportsOf(file: string): string[] {
  return children(parseSource(file, read(file)).program, "body").flatMap((node) => {
    if (node.type === "ExportAllDeclaration" && child(node, "exported") === undefined) {
      return exportsOf(resolveImport(file, String(child(node, "source")?.["value"])) ?? "");
    }
    const declaration = child(node, "declaration");
    const declared = declaration === undefined ? [] : [declaration, ...children(declaration, "declarations")];
    return [
      ...[node, ...children(node, "specifiers")].flatMap((part) => child(part, "exported") ?? []),
      ...declared.flatMap((part) => child(part, "id") ?? []),
    ].map(({ name }) => String(name));
  });
}

/** `./dist/types/exports/source/runs.d.ts`, which is built from `exports/source/runs.ts`. */
const BUILT_TYPES = /^\.\/dist\/types\/(.*)\.d\.ts$/;

function packageExports(): string[] {
  return Object.entries(manifest.exports).flatMap(([entry, { types }]) => {
    const source = BUILT_TYPES.exec(types)?.[1];
    // The entry that is not built declares the built-ins of the workflow language.
    const names =
      source === undefined ? captures(read(types), /^(?:declare \w+| {2}type) (\w+)/gm) : exportsOf(`${source}.ts`);
    return labelled(`export ${join("cotal", entry)}`, names);
  });
}

/** A command with its arguments, flags and subcommands, including hidden ones, under each of its names. */
function commandLines(command: Command, parent: readonly string[] = []): string[] {
  // The names of placeholders are text for people; only their number and kind matter.
  const unnamed = (usage: string) => usage.replaceAll(/([<[])[^\s>\].]+/g, "$1_");
  return [command.name(), ...command.aliases()].flatMap((name) => {
    const path = [...parent, name];
    const title = path.join(" ");
    return [
      `command ${title} ${unnamed(command.usage().replace(/^\[options] ?/, ""))}`.trimEnd(),
      ...command.registeredArguments.flatMap(({ argChoices = [] }, index) =>
        labelled(`choice ${title} $${index + 1}`, argChoices),
      ),
      ...command.options.flatMap(({ flags, long, argChoices = [] }) => [
        `flag ${title} ${unnamed(flags)}`,
        ...labelled(`choice ${title} ${long}`, argChoices),
      ]),
      ...command.commands.flatMap((subcommand) => commandLines(subcommand, path)),
    ];
  });
}

async function cliCommands(): Promise<string[]> {
  const entries = Object.values(COMMAND_GROUPS).flat();
  const program = createProgram(false);
  for (const register of await Promise.all(entries.map(({ load }) => load()))) register(program);
  return commandLines(program);
}

const CLUSTER_CONSTANT = /^export const (\w+)(?:: \w+)? = define(?:Builtin)?Cluster\(/gm;

/** Every cluster that the source under `root` declares as a constant. */
export async function declaredClusters(root: string): Promise<ClusterDeclaration[]> {
  const clusters: ClusterDeclaration[] = [];
  for (const file of globSync(join(root, "{shared,services}/**/*.ts")).sort()) {
    for (const name of captures(readFileSync(file, "utf8"), CLUSTER_CONSTANT)) {
      const module = (await import(file)) as Record<string, ClusterDeclaration>;
      clusters.push(module[name] as ClusterDeclaration);
    }
  }
  return clusters;
}

async function endpointCommands(): Promise<string[]> {
  return (await declaredClusters(ROOT)).flatMap(({ urn, commands }) =>
    commands.flatMap(({ name, input, output, ...command }) => [
      `endpoint ${urn} ${name} ${command.class}`,
      ...fieldsOf(`endpoint ${urn} ${name} input`, input),
      ...fieldsOf(`endpoint ${urn} ${name} output`, output),
    ]),
  );
}

/** What the running daemons serve on their health ports. */
async function daemonPages(state: string): Promise<string[]> {
  const lines: string[] = [];
  for (const { name, health } of readStackRecord(state)?.children ?? []) {
    if (health === undefined) continue;
    for (const path of ["/livez", "/readyz", "/metrics"]) {
      const response = await fetch(`http://127.0.0.1:${health}${path}`);
      if (response.status !== 404) lines.push(`route ${name} ${path}`);
      lines.push(...labelled("metric", captures(await response.text(), /^# TYPE (cotal_.*)/gm)));
    }
  }
  return lines;
}

/** Read from the source, because a daemon registers some metrics only under certain settings. */
function metricLabels(): string[] {
  const rows = generateMetrics().flatMap(({ text }) => [...text.matchAll(/^\| `(cotal_\S+)` \| (\w+) \|(.*?)\|/gm)]);
  return rows.flatMap(([, name, type, labels = ""]) => [
    `metric ${name} ${type}`,
    ...labelled(`label ${name}`, captures(labels, /`(\w+)`/g)),
  ]);
}

function composeNames(title: "service" | "volume"): string[] {
  const section = read("docker-compose.yml").split(`\n${title}s:\n`)[1]?.split(/^\w/m)[0] ?? "";
  return labelled(title, captures(section, /^ {2}([\w-]+):/gm));
}

/** `state` is the state directory of a running space that has every daemon. */
export async function currentSurface(state: string): Promise<string[]> {
  const lines = [
    ...packageExports(),
    ...(await cliCommands()),
    ...(await endpointCommands()),
    ...(await daemonPages(state)),
    ...metricLabels(),
    ...fieldsOf("file persona", PersonaFields),
    ...labelled("route exchange", Object.values({ ...ExchangePath, ...UNAUTHENTICATED_PATHS })),
    `route exchange ${AGENT_PATH_PREFIX}${ExchangePath.Exchange}`,
    ...labelled("route gateway", Object.values(ServingRoute)),
    ...labelled("route console", Object.values(CliPath)),
    ...labelled("error", Object.values(ErrorCode)),
    ...Object.entries(Exit).map(([name, code]) => `exit ${name} ${code}`),
    ...labelled("setting", captures(read("docs/reference/settings.md"), /^\| `(COTAL_\w+)`/gm)),
    ...composeNames("service"),
    ...composeNames("volume"),
  ];
  return [...new Set(lines)].sort();
}

if (import.meta.main) console.log((await currentSurface(process.argv[2] ?? "")).join("\n"));
