/** Offers to install an agent program. It installs only if a person at a terminal agrees. */
import { spawnSync } from "node:child_process";
import { createInterface } from "node:readline";
import { type Program, installCommand } from "../../shared/agents/programs/programs.ts";
import type { Output } from "../core/output/output.ts";

export async function offerInstall(program: Program, out: Output): Promise<"installed" | "declined" | "failed"> {
  if (out.json || !process.stdin.isTTY || !process.stdout.isTTY) return "declined";
  const [npm, ...args] = installCommand(program);
  out.lines("", `The agents need ${program.program}, which this command installs:`, `  ${[npm, ...args].join(" ")}`);
  if (!(await confirm("Run it now? [y/N] "))) return "declined";
  const { status, error } = spawnSync(npm, args, { stdio: "inherit" });
  if (status === 0) return "installed";
  out.note(`The installation failed${error === undefined ? "" : `: ${error.message}`}.`);
  return "failed";
}

/** Ctrl-C and the end of input mean no. */
function confirm(question: string): Promise<boolean> {
  const lines = createInterface({ input: process.stdin, output: process.stdout });
  return new Promise((resolve) => {
    lines.once("close", () => resolve(false));
    lines.question(question, (answer) => {
      resolve(/^y(?:es)?$/i.test(answer.trim()));
      lines.close();
    });
  });
}
