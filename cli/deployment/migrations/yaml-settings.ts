/** Finds Cotal's settings in a project's Compose files and Helm values, whose names the user chooses. */
import { type Document, isScalar, parseAllDocuments, visit } from "yaml";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { readIfThere, tryListFolder } from "../../../shared/core/files.ts";
import { NEW_NAMES } from "./setting-steps.ts";

const PREFIX = "COTAL_";

/** The names of the YAML files that are directly in the folder. */
export const yamlFilesIn = (folder: string): string[] => tryListFolder(folder).filter((name) => /\.ya?ml$/.test(name));

/** Throws if the file cannot be read or parsed. It can have several documents, as Kubernetes manifests do. */
export function yamlSettings(file: string): Record<string, string> {
  const text = readIfThere(file) ?? "";
  if (!text.includes(PREFIX)) return {};
  const documents = parseAllDocuments(text, { schema: "failsafe", customTags: ["bool", "null"] });
  const [syntax] = documents.flatMap(({ errors }) => errors);
  // The library's message quotes the line, which may have a secret.
  if (syntax !== undefined)
    throw badRequest(
      `${file}:${syntax.linePos?.[0].line ?? 1}: invalid YAML, so its settings were not checked`,
      "correct the file",
    );
  return Object.fromEntries(documents.flatMap(settingsIn));
}

function settingsIn(document: Document): [string, string][] {
  const settings: [string, string][] = [];
  const add = (name: string, value: string): void => {
    // A value that Compose fills in is checked in `.env`, where it is written.
    if (name.startsWith(PREFIX) && (!value.includes("$") || NEW_NAMES.has(name))) settings.push([name, value]);
  };
  visit(document, {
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
