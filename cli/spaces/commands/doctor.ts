/** `cotal doctor`: checks every part of a space and prints the findings. */
import type { Command } from "commander";
import manifest from "../../../package.json" with { type: "json" };
import { type Diagnosis, asFinding, diagnoseEverything } from "../doctor/diagnosis.ts";
import { findTeamFile } from "../../agents/team/find-file.ts";
import { type UpgradeOption, upgradeNotes, upgradeOption } from "../../agents/team/upgrade-notes.ts";
import { wakeTarget } from "../../core/connection/connect.ts";
import { Exit, UsageError } from "../../core/exit.ts";
import { capacityLines } from "../doctor/capacity.ts";
import { printFinding } from "../doctor/findings.ts";
import { namedCredentials } from "../../identity/identity.ts";
import { type Invocation, handle } from "../../program.ts";
import { oneLine, plural } from "../../core/output/text.ts";

export function registerDoctor(program: Command): void {
  handle(
    program.command("doctor").description("Check the space for problems and suggest fixes.").addOption(upgradeOption()),
    doctor,
  );
}

async function doctor(invocation: Invocation<UpgradeOption>): Promise<Exit> {
  const { out } = invocation;
  const { findings, notes: ofSpace = [], checked, skipped = [], capacity } = await runChecks(invocation);
  const notes = [...ofSpace, ...(await upgradeNotes(invocation, findTeamFile()))];
  for (const { check, message, next } of notes) {
    out.notice(
      { kind: "notice", about: check, message, next },
      `note ${check}: ${oneLine(message)}\n  next: ${oneLine(next)}`,
    );
  }
  for (const finding of findings) printFinding(out, finding);
  const summary =
    findings.length === 0
      ? `No problems found${notes.length === 0 ? "" : `, but see the ${plural(notes.length, "note")}`}. Checked: ${checked.join(", ")}.`
      : `${plural(findings.length, "problem")} found. Checked: ${checked.join(", ") || "nothing"}.`;
  const { version } = manifest;
  if (capacity !== undefined) for (const line of capacityLines(capacity)) out.note(line);
  const limit = skipped.length === 0 ? "" : ` Only the operator can check: ${skipped.join(", ")}.`;
  out.item(
    { kind: "doctor", findings: findings.length, checked, ...(skipped.length > 0 && { skipped }), version, capacity },
    `${summary}${limit} CLI version: ${version}.`,
  );
  return findings.length === 0 ? Exit.Done : Exit.Findings;
}

/** An unreadable state directory is reported as a finding rather than thrown. */
async function runChecks({ options, out, target: getTarget }: Invocation<object>): Promise<Diagnosis> {
  try {
    const target = getTarget();
    // Only a space that is served can be checked, and waking renews its credentials.
    await wakeTarget(target);
    const credentials = await namedCredentials(target, options, out);
    return await diagnoseEverything(target, out, credentials);
  } catch (thrown) {
    if (thrown instanceof UsageError) throw thrown;
    return { findings: [asFinding("state folder", thrown)], checked: [] };
  }
}
