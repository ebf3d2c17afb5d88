/** Chooses the command with which `cotal do` tests a change, and declares it to a local manager. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { z } from "zod";
import { readIfThere } from "../../../shared/core/files.ts";
import { planePaths } from "../../../launcher/state-folder.ts";
import { commandFiles, installedCommandFile } from "../../../services/manager/workspace/open.ts";
import { readTeamCommands } from "../../../shared/agents/files/team-file.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Target } from "../../core/connection/target.ts";
import { UsageError } from "../../core/exit.ts";
import { shellQuote } from "../../core/own-command.ts";
import { personaDirectory } from "./agents.ts";

/** `name` is what a workflow passes to `cotal.exec`. */
export type TestCommand = { readonly name: string; readonly label: string };

const Manifest = z.object({ scripts: z.object({ test: z.string().min(1) }) });
const PACKAGE_MANAGERS = { "pnpm-lock.yaml": "pnpm", "yarn.lock": "yarn", "bun.lock": "bun run" };
/** A file, what it must contain, and the command that this suggests. The first match wins. */
const CONVENTIONS: readonly (readonly [string, RegExp, string])[] = [
  ["Makefile", /^test\s*:(?!=)/m, "make test"],
  ["Cargo.toml", /^/, "cargo test"],
  ["go.mod", /^/, "go test ./..."],
  ["pytest.ini", /^/, "pytest"],
  ["pyproject.toml", /\bpytest\b/, "pytest"],
  ["pom.xml", /^/, "mvn test"],
  ["gradlew", /^/, "./gradlew test"],
];

export function detectTestCommand(project: string): string | undefined {
  const read = (name: string): string | undefined => readIfThere(join(project, name));
  const script = Manifest.safeParse(parseJson(read("package.json") ?? "")).data?.scripts.test;
  // `npm init` writes a script that always fails.
  if (script !== undefined && !script.includes("no test specified")) {
    return `${Object.entries(PACKAGE_MANAGERS).find(([lock]) => existsSync(join(project, lock)))?.[1] ?? "npm"} test`;
  }
  return CONVENTIONS.find(([file, pattern]) => existsSync(join(project, file)) && pattern.test(read(file) ?? ""))?.[2];
}

/** `project` is undefined if the manager is not local. Returns undefined if the project has no known tests. */
export function chooseTestCommand(
  target: Target,
  project: string | undefined,
  given?: string,
): TestCommand | undefined {
  const wanted = given ?? "test";
  if (project === undefined) {
    if (ID_TOKEN.test(wanted)) return { name: wanted, label: wanted };
    throw new UsageError("this space's manager runs only the commands of its cotal.yaml", {
      next: "declare the command there, and pass its name to --check",
    });
  }
  const [declared] = commandFiles({ workspace: resolve(project), personas: personaDirectory(target, project) }, false)
    .filter((file) => existsSync(file))
    .flatMap((file) => readTeamCommands(file).get(wanted) ?? []);
  if (declared !== undefined) return { name: wanted, label: declared.command.map(shellQuote).join(" ") };
  const label = given ?? detectTestCommand(project);
  if (label === undefined) return undefined;
  // The name depends on the command, so that runs with different commands never share a file.
  const name = `do-check-${digestHex(digestOf(label)).slice(0, 12)}`;
  const commands = { [name]: { command: ["sh", "-c", label], repeatable: true } };
  writePrivate(
    installedCommandFile(planePaths(target.state).managed(target.space), name),
    JSON.stringify({ commands }),
  );
  return { name, label };
}
