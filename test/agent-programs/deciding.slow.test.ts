/** Permission rules, "always" and the reason for a denial, with Claude Code, Codex and Gemini CLI. */
import { describeDeciding } from "./deciding.ts";

for (const preset of ["claude", "codex", "gemini"] as const) describeDeciding(preset);
