/** Edits a plan as a checklist in the user's editor. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { oneLine } from "../../../cli/core/output/text.ts";
import { hasKeyboard, readKey } from "../../../cli/workflows/run/keyboard.ts";
import type { PlanClient } from "./board.ts";
import { editBetween } from "./checklist/edit.ts";
import { formatChecklist } from "./checklist/format.ts";

const HELP =
  "<!-- These tasks wait or have failed. Add, reword or delete tasks. Rewording a failed one retries it. -->";

async function runEditor(file: string): Promise<void> {
  const editor = process.env["VISUAL"] || process.env["EDITOR"] || "vi";
  // As in Git, the setting is a shell command.
  const [code] = (await once(
    spawn("/bin/sh", ["-c", `${editor} "$1"`, "sh", file], { stdio: "inherit" }),
    "exit",
  )) as unknown[];
  if (code !== 0)
    throw notExecuted(ErrorCode.Cancelled, `the editor ${editor} failed, so the plan is unchanged`, "set EDITOR");
}

export async function editInEditor(plan: PlanClient, out: Output): Promise<void> {
  const { tasks } = await plan.read();
  const before = `${HELP}\n${formatChecklist(tasks.filter(({ state }) => state === "waiting" || state === "failed"))}`;
  const directory = mkdtempSync(join(tmpdir(), "cotal-plan-"));
  const file = join(directory, "plan.md");
  writeFileSync(file, before);
  for (;;) {
    try {
      await runEditor(file);
      await plan.edit(
        editBetween(
          before,
          readTextFile(file),
          tasks.map(({ id }) => id),
        ),
      );
      return rmSync(directory, { recursive: true, force: true });
    } catch (thrown) {
      const { code, message, next } = toCotalError(thrown);
      const question = `The edit was refused: ${oneLine(message)}\n[e] edit again  [q] give up: `;
      const mayRetry = code === ErrorCode.BadRequest && !out.json && hasKeyboard();
      if (mayRetry && (await readKey(question, ["e", "q"], new AbortController().signal)) === "e") continue;
      throw new CotalError(code, `${message} (your text is in ${file})`, { ...(next !== undefined && { next }) });
    }
  }
}
