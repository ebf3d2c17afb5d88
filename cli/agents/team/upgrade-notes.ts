/** The option `--upgrade` of `cotal team check` and `cotal doctor`, and the notes that both print around an upgrade. */
import { Option } from "commander";
import type { Team } from "../../../shared/agents/files/team-file.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import type { Invocation } from "../../program.ts";
import type { Note } from "../../spaces/doctor/server-findings.ts";

export type UpgradeOption = { readonly upgrade?: boolean };

export const upgradeOption = (): Option =>
  new Option(
    "--upgrade",
    "list the upgrade steps for this project's files (default: if the state directory shows an upgrade)",
  );

export async function upgradeNotes(
  { options, target }: Invocation<UpgradeOption>,
  teamFile: string,
  team?: Team,
): Promise<Note[]> {
  const { isAroundUpgrade, upgradeSteps } = await import("./migrations/upgrade-steps.ts");
  if (options.upgrade !== true && unlessFailing(() => isAroundUpgrade(target().state)) !== true) return [];
  return (await upgradeSteps(teamFile, team)).map(({ message, next }) => ({
    check: "upgrade",
    level: "note",
    message,
    next,
  }));
}
