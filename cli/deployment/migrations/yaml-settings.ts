/** Finds Cotal's settings in a project's Compose files and Helm values, whose names the user chooses. */
import { join } from "node:path";
import { isScalar, visit } from "yaml";
import { parseForEditing } from "../../../shared/agents/files/yaml-file.ts";
import { tryListFolder, tryReadFile, unlessFailing } from "../../../shared/core/files.ts";
import { NEW_NAMES } from "./setting-steps.ts";

const PREFIX = "COTAL_";

/** Returns the settings by file name. Only files directly in the folder are read. */
export function yamlSettings(folder: string): Map<string, Record<string, string>> {
  const names = tryListFolder(folder).filter((name) => /\.ya?ml$/.test(name));
  return new Map(names.map((name) => [name, unlessFailing(() => settingsIn(join(folder, name))) ?? {}]));
}

function settingsIn(file: string): Record<string, string> {
  const text = tryReadFile(file) ?? "";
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
