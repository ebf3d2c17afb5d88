/** Adds commands to a project's `cotal.yaml`, and keeps everything else in it, comments included. */
import { writeFileSync } from "node:fs";
import { isMap, parseDocument } from "yaml";
import { readIfThere } from "../../../shared/core/files.ts";

/** `scripts` are shell commands by name. The caller has already read the file, so it is valid YAML. */
export function addCommands(file: string, scripts: Readonly<Record<string, string>>): void {
  const before = readIfThere(file) ?? "";
  const document = parseDocument(before);
  if (!isMap(document.get("commands"))) document.set("commands", document.createNode({}));
  for (const [name, script] of Object.entries(scripts)) {
    const command = document.createNode(["sh", "-c", script], { flow: true });
    document.setIn(["commands", name], document.createNode({ command, repeatable: true }));
  }
  const text = document.toString({ lineWidth: 0, flowCollectionPadding: false });
  writeFileSync(file, before.includes("\r\n") ? text.replaceAll(/\r?\n/g, "\r\n") : text);
}
