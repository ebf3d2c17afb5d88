/** Runs one step of the scripts in `deploy/`, in a container. See README.md. */
import { CommanderError } from "commander";
import { Exit, UsageError, exitCodeForError } from "../core/exit.ts";
import { type Output, createOutput } from "../core/output/output.ts";
import { toDisplayError } from "../core/output/system-errors.ts";
import { restoreSpaces, resumeWork, unpackHostFiles } from "./backup/restore.ts";
import { saveBackup } from "./backup/save.ts";
import { Checkout } from "./checkout.ts";
import { EnvFile } from "./env-file.ts";
import { renameSettings, reportSettingSteps } from "./migrations/setting-names.ts";
import {
  assertLost,
  beginGrowth,
  checkGrowth,
  checkReplacement,
  replaceMachine,
  useOneBroker,
} from "./change/machines.ts";
import { countLosses, describeRestore } from "./release/losses.ts";
import { runReleaseStep } from "./release/steps.ts";
import { scale } from "./change/scale.ts";
import { writePlan } from "./change/units.ts";
import { baseFiles, finishGrowth, generate, stageGrowth } from "./generate/generate.ts";
import { ADDED_STEPS } from "./application.ts";

/** Where deploy/common.sh mounts them. */
const [CHECKOUT, BACKUP] = ["/checkout", "/backup"];

function enableProfiles(checkout: Checkout, profiles: readonly string[], out: Output): void {
  const env = new EnvFile(checkout, ".env");
  const added = env.addToList("COMPOSE_PROFILES", ",", profiles);
  if (added.length === 0) return;
  env.save();
  out.lines(`Added ${added.join(" and ")} to COMPOSE_PROFILES in .env, so that up and down include them.`);
}

async function runStep([step, ...args]: readonly string[], out: Output): Promise<void> {
  const checkout = new Checkout(CHECKOUT, process.env["HOST_CHECKOUT"]);
  const restoreOptions = { keepsTokens: args.includes("--keep-caller-tokens") };
  const added = ADDED_STEPS?.get(step ?? "");
  if (added !== undefined) return added(checkout, args, out);
  switch (step) {
    case "save":
      return saveBackup(checkout, BACKUP, out);
    case "unpack":
      return unpackHostFiles(checkout, BACKUP, restoreOptions, out);
    case "restore":
      return restoreSpaces(checkout, BACKUP, restoreOptions, out);
    case "resume":
      return resumeWork({ keepsPaused: args.includes("--keep-paused") }, out);
    case "enable-profiles":
      return enableProfiles(checkout, args, out);
    case "rename-settings":
      renameSettings(checkout, out);
      return reportSettingSteps(checkout, out);
    case "base-files":
      return out.lines(baseFiles(checkout).join(":"));
    case "generate":
      return generate(checkout, out);
    case "plan":
      return writePlan(checkout, args);
    case "scale":
      return scale(checkout, args, out);
    case "check-growth":
      return checkGrowth(checkout, args);
    case "begin-growth":
      return beginGrowth(checkout, args, out);
    case "stage-growth":
      return stageGrowth(checkout, out);
    case "finish-growth":
      return finishGrowth(checkout, out);
    case "check-replacement":
      return checkReplacement(checkout, args);
    case "assert-lost":
      return assertLost(args[0] ?? "");
    case "replace-machine":
      return replaceMachine(checkout, args);
    case "use-one-broker":
      return useOneBroker(checkout);
    case "describe-restore":
      return describeRestore(BACKUP, out);
    case "count-losses":
      return countLosses(BACKUP, out);
    case "release":
      return runReleaseStep(checkout, args, out);
    default:
      throw new UsageError(`there is no step ${step}`, { next: "use the scripts in deploy/" });
  }
}

async function main(): Promise<Exit> {
  const out = createOutput(false);
  try {
    await runStep(process.argv.slice(2), out);
    return Exit.Done;
  } catch (thrown) {
    // Commander has printed the help, or what is wrong with the options.
    if (thrown instanceof CommanderError) return thrown.exitCode === 0 ? Exit.Done : Exit.Usage;
    const error = toDisplayError(thrown);
    out.error(error);
    return exitCodeForError(error);
  }
}

// A forwarded connection to the token exchange would keep the process alive.
void main().then((code) => process.stdout.write("", () => process.exit(code)));
