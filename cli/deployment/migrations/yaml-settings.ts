/** Finds Cotal's settings in a project's Compose files and Helm values, whose names the user chooses. */
import { isScalar, visit } from "yaml";
import { parseForEditing } from "../../../shared/agents/files/yaml-file.ts";
import { readIfThere, tryListFolder } from "../../../shared/core/files.ts";
import { NEW_NAMES } from "./setting-steps.ts";

const PREFIX = "COTAL_";

/** The names of the YAML files that are directly in the folder. */
export const yamlFilesIn = (folder: string): string[] => tryListFolder(folder).filter((name) => /\.ya?ml$/.test(name));

/** Throws if the file cannot be read. */
export function yamlSettings(file: string): Record<string, string> {
  const text = readIfThere(file) ?? "";
  if (!text.includes(PREFIX)) return {};
  const settings: Record<string, string> = {};
  const add = (name: string, value: string): void => {
    // A value that Compose fills in is checked in `.env`, where it is written.
    if (name.startsWith(PREFIX) && (!value.includes("$") || NEW_NAMES.has(name))) settings[name] = value;
  };
  visit(parseForEditing(text), {
    Pair: (_, { key, value }) => {
      if (isScalar(key) && isScalar(value) && value.value !== null) add(String(key.value), value.toString());
    },
    // Compose also takes a list of `NAME=value`.
    Scalar: (_, { value }) => {
      const [, name = "", given = ""] = /^(\w+)=(.*)/s.exec(String(value)) ?? [];
      add(name, given);
    },
  });
  return settings;
}
