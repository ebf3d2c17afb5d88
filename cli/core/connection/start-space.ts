/** Makes sure that the project's local space is running, for the commands that start it themselves. */
import { spawnSync } from "node:child_process";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { programPath } from "../../../launcher/program-path.ts";
import { addProjectSpace } from "./project-space.ts";
import { provideVariables } from "./space-settings.ts";
import { type CommonOptions, choosesSpace, resolveTarget } from "./target.ts";
import type { Output } from "../output/output.ts";
import { oneLine } from "../output/text.ts";
import { ownCommand } from "../own-command.ts";
import { shellQuote } from "../../../shared/core/shell-quote.ts";

/** Returns false if `cotal up` failed, after printing its error. Does nothing if the options name a server. */
export async function startSpace(
  options: CommonOptions & { readonly verbose?: boolean },
  out: Output,
): Promise<boolean> {
  const { state, hasExplicitServer } = resolveTarget(options);
  if (hasExplicitServer) return true;
  if (runningStack(state)?.phase === "ready") {
    if (!choosesSpace(options)) await addProjectSpace(state, out);
    provideVariables(out, resolveTarget(options), { startsSpace: !choosesSpace(options) });
    return true;
  }
  out.note("Starting a local space.");
  const flags = [...(options.space === undefined ? [] : ["--space", options.space]), ...(out.json ? ["--json"] : [])];
  if (!out.json && options.verbose !== true) flags.push("--quiet");
  const up = [programPath("cli/main"), "up", "--detach", "--state", state, ...flags];
  const { status, stdout } = spawnSync(process.execPath, up, { stdio: ["ignore", "pipe", "inherit"] });
  if (status !== 0) {
    process.stdout.write(stdout ?? "");
    return false;
  }
  const down = `${ownCommand()} down${options.state === undefined ? "" : ` --state ${shellQuote(state)}`}`;
  out.note(oneLine(`Anyone who can read ${state} can use the space. It runs until: ${down}`));
  return true;
}
