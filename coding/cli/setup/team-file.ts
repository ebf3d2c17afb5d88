/** Adds commands to a project's `cotal.yaml`, and keeps everything else in it, comments included. */
import { writeFileSync } from "node:fs";
import { isMap } from "yaml";
import { parseForEditing } from "../../../shared/agents/files/yaml-file.ts";
import { readIfThere } from "../../../shared/core/files.ts";

/** `scripts` are shell commands by name, or lists of them for `suites`. The caller has already read the file, so it is valid YAML. */
export function addCommands(file: string, scripts: Readonly<Record<string, string | readonly string[]>>): void {
  const before = readIfThere(file) ?? "";
  const document = parseForEditing(before);
  if (!isMap(document.get("commands"))) document.set("commands", document.createNode({}));
  for (const [name, script] of Object.entries(scripts)) {
    const what =
      typeof script === "string"
        ? { command: document.createNode(["sh", "-c", script], { flow: true }) }
        : { suites: script };
    document.setIn(["commands", name], document.createNode({ ...what, repeatable: true }));
  }
  const text = document.toString({ lineWidth: 0, flowCollectionPadding: false });
  writeFileSync(file, before.includes("\r\n") ? text.replaceAll(/\r?\n/g, "\r\n") : text);
}
