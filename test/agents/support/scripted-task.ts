import type { Edit } from "../../../services/manager/runner/scripted/edits.ts";
import { respond } from "../../../services/manager/runner/scripted/script.ts";

/** Gives the scripted agent a turn of `cotal do` on files in memory. */
export async function takeTask(text: string, isAllowed = true) {
  const files: Record<string, string> = { "a.js": "one two two\n" };
  const edit = async ({ file, apply }: Edit) => {
    const edited = apply(files[file] ?? "");
    if (edited === undefined) return "no-match";
    if (!isAllowed) return "denied";
    files[file] = edited;
    return "edited";
  };
  return { reply: await respond({ edit }, { kind: "turn", text }, false), files };
}
