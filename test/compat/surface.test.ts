/** `surface.txt` lists the public names of the release `fa777b2`. Never remove a line from it. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { readPlane } from "../../launcher/plane-record.ts";
import { isNode, parseSource, walk } from "../../scripts/check/source.ts";
import { cli } from "../support/cli.ts";
import { CHECKOUT, cliAt, scratchDirectory } from "./release.ts";

vi.setConfig({ testTimeout: 300_000 });

const RELEASED = readFileSync(join(import.meta.dirname, "surface.txt"), "utf8")
  .trimEnd()
  .split("\n");
const ENTRY_POINTS = {
  cotal: "shared/client/index.ts",
  "cotal/endpoint": "shared/endpoint/index.ts",
  "cotal/signed-in": "cli/signed-in.ts",
};

const captures = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map((match) => match[1] ?? "");
const section = (text: string, title: string) => text.split(`\n${title}:\n`)[1]?.split(/^\w/m)[0] ?? "";

function* exportsOf(file: string) {
  for (const node of walk(parseSource(file, readFileSync(file, "utf8")).program)) {
    const name = isNode(node["declaration"]) ? node["declaration"]["id"] : node["exported"];
    if (isNode(name)) yield String(name["name"]);
  }
}

/** A command with its arguments and flags, then its subcommands, all read from `--help`. */
async function commandsOf(path: string[] = []): Promise<string[]> {
  const { out } = await cli([...path, "--help"]);
  // The names of placeholders are text for people; only their number and kind matter.
  const help = out.replaceAll(" [options]", "").replaceAll(/([<[])[^\s>\].]+/g, "$1_");
  const flags = captures(section(help, "Options"), /^ {2}(-.*?)(?: {2}|$)/gm);
  const names = [
    ...captures(help, /^Usage: (.*)/gm).map((usage) => `command ${usage}`),
    ...flags.filter((flag) => flag !== "-h, --help").map((flag) => ["flag cotal", ...path, flag].join(" ")),
  ];
  if (path.length > 0 && !help.includes("\nCommands:")) return names;
  for (const name of captures(help, /^ {2}(?!help|cotal|npx)([a-z][\w-]*)/gm)) {
    // Each command costs a process, and newer ones are not compared.
    if (!RELEASED.some((line) => line.startsWith(["command cotal", ...path, name].join(" ")))) continue;
    names.push(...(await commandsOf([...path, name])));
  }
  return names;
}

async function metricsOf(state: string) {
  const ports = readPlane(state)?.children.flatMap(({ health }) => health ?? []) ?? [];
  const pages = await Promise.all(ports.map(async (port) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()));
  return captures(pages.join("\n"), /^# TYPE (cotal_.*)/gm);
}

async function currentSurface() {
  const read = (file: string) => readFileSync(join(CHECKOUT, file), "utf8");
  const state = join(scratchDirectory(), "state");
  await cliAt(CHECKOUT, state).up();
  const names = [
    ...Object.entries(ENTRY_POINTS).flatMap(([entry, file]) =>
      [...exportsOf(join(CHECKOUT, file))].map((name) => `export ${entry} ${name}`),
    ),
    ...(await commandsOf()),
    ...(await metricsOf(state)).map((name) => `metric ${name}`),
    ...captures(read("docs/reference/settings.md"), /^\| `(COTAL_\w+)`/gm).map((name) => `setting ${name}`),
    ...captures(section(read("docker-compose.yml"), "services"), /^ {2}([\w-]+):/gm).map((name) => `service ${name}`),
  ];
  return new Set(names.sort());
}

test("every released export, command, flag, metric, setting and compose service still exists", async () => {
  const current = await currentSurface();
  expect(RELEASED.filter((name) => !current.has(name))).toEqual([]);
});
