/** `npm run check`: runs every step, even after a failure. Prints one line per step, plus the output of those that fail. */
import { spawn } from "node:child_process";
import { totalmem } from "node:os";
import { delimiter, join } from "node:path";
import { WORKFLOWS_CONFIG } from "./build/workflows-config.ts";
import { checkConformance } from "./check/conformance.ts";
import { checkCycles } from "./check/cycles.ts";
import { checkEndToEnd } from "./check/end-to-end.ts";
import { checkLayers } from "./check/layers.ts";
import { checkLinks } from "./check/links.ts";
import { checkLiterals } from "./check/literals.ts";
import { checkLockfile } from "./check/lockfile.ts";
import { checkReleases } from "./check/releases.ts";
import { checkSchedule } from "./check/schedule.ts";
import { type Checker, type Tree, gitTree } from "./check/tree.ts";
import { checkWords } from "./check/words.ts";

const ROOT = join(import.meta.dirname, "..");

type Outcome = { readonly ok: boolean; readonly note?: string | undefined; readonly output: string };

/** The compiler and the type-aware linter are Go programs, which by default spend much of their time collecting garbage. */
const GO_MEMORY = { GOGC: "400", GOMEMLIMIT: String(Math.floor(totalmem() / 4)) };

/** Each of the compiler's parallel checkers works out the same types again, and the linter uses the other cores. */
const TSC = ["tsc", "--checkers", "1"];

const COMMANDS: Readonly<Record<string, readonly string[]>> = {
  types: [...TSC, "--noEmit", "-p", "tsconfig.source.json"],
  ...(WORKFLOWS_CONFIG !== undefined && { "workflow types": [...TSC, "-p", WORKFLOWS_CONFIG] }),
  "web types": [...TSC, "-p", "console/web"],
  lint: ["oxlint", "--deny-warnings"],
  format: ["oxfmt", "--check"],
};

const CHECKERS: Readonly<Record<string, Checker>> = {
  layers: checkLayers,
  cycles: checkCycles,
  literals: checkLiterals,
  conformance: checkConformance,
  schedule: checkSchedule,
  "end-to-end": checkEndToEnd,
  links: checkLinks,
  lockfile: checkLockfile,
  words: checkWords,
  releases: checkReleases,
};

function runCommand([command = "", ...args]: readonly string[]): Promise<Outcome> {
  const path = [join(ROOT, "node_modules", ".bin"), process.env["PATH"] ?? ""].join(delimiter);
  // Disable colours, which some tools turn on when CI is set.
  const env = { ...GO_MEMORY, ...process.env, PATH: path, NO_COLOR: "1", FORCE_COLOR: undefined, CI: undefined };
  const child = spawn(command, args, { cwd: ROOT, env, stdio: ["ignore", "pipe", "pipe"] });
  const chunks: Buffer[] = [];
  const collect = (chunk: Buffer): void => void chunks.push(chunk);
  child.stdout.on("data", collect);
  child.stderr.on("data", collect);
  return new Promise((resolve) => {
    child.once("error", (error) => resolve({ ok: false, output: error.message }));
    child.once("close", (code) => resolve({ ok: code === 0, output: Buffer.concat(chunks).toString() }));
  });
}

function runChecker(checker: Checker, tree: Tree): Outcome {
  try {
    const { problems, note } = checker(tree);
    return { ok: problems.length === 0, note, output: problems.join("\n") };
  } catch (error) {
    return { ok: false, output: error instanceof Error ? error.message : String(error) };
  }
}

function report(name: string, { ok, note, output }: Outcome): boolean {
  console.log(`${ok ? "ok  " : "FAIL"} ${name}${note === undefined ? "" : ` (${note})`}`);
  if (!ok) console.log(output.trimEnd().replace(/^/gm, "     "));
  return ok;
}

// The commands run in parallel, while this process runs the checkers. All are reported in order.
const running = Object.entries(COMMANDS).map(([name, command]) => ({ name, outcome: runCommand(command) }));
const tree = gitTree(ROOT);
const checked = Object.entries(CHECKERS).map(([name, checker]) => ({ name, outcome: runChecker(checker, tree) }));
const failed: string[] = [];
for (const { name, outcome } of [...running, ...checked]) if (!report(name, await outcome)) failed.push(name);
if (failed.length > 0) {
  console.log(`check failed: ${failed.join(", ")}`);
  process.exitCode = 1;
}
