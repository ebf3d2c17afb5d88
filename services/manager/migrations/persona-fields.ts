/**
 * Up to 0.9.0, an invalid value of a field such as `promptFormat` or `peers` was ignored, and `cotal team up` and `cotal do`
 * copied it into the persona files that they installed. Such a value is now an error in a file.
 */
import { join } from "node:path";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { parseLenientPersona } from "../../../shared/agents/files/lenient-persona.ts";
import { listIfThere, readIfThere, unlessFailing } from "../../../shared/core/files.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import type { ManagerMigration, MigrationContext } from "./context.ts";

export const removeInvalidPersonaFields: ManagerMigration = {
  title: "Remove invalid fields from installed personas",
  run: ({ data, log }, onItem) => {
    const folder = join(data, "personas");
    for (const name of listIfThere(folder).filter((each) => each.endsWith(".md"))) {
      rewrite(join(folder, name), log);
      onItem();
    }
  },
};

/** A file that is invalid for another reason stays as it is. `cotal persona list` reports it. */
function rewrite(file: string, log: MigrationContext["log"]): void {
  const text = readIfThere(file) ?? "";
  if (unlessFailing(() => parsePersona(text, file)) !== undefined) return;
  const parsed = unlessFailing(() => parseLenientPersona(text, file));
  if (parsed === undefined) return;
  log.warn("Removing invalid fields from an installed persona", { file, problems: parsed.warnings });
  writePrivateInSharedFolder(file, formatPersona(parsed.persona));
}
