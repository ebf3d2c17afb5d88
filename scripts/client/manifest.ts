/** Derives the `package.json` of `cotal-client` from Cotal's own, so that the two have the same modules and versions. */
import { basename } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { INSTALLED_PACKAGES } from "./packages.ts";

/** Renewing a stored sign-in takes a file lock with this addon. Most programs do not need it. */
const LOCK_ADDON = "fs-native-extensions";

type Export = { readonly types: string; readonly default: string };

/** Leaves out the types of workflow files, which import them by the name `cotal`. */
const nodeExports = Object.entries(manifest.exports).flatMap(([name, files]): [string, Export][] =>
  "default" in files ? [[name, { types: files.types, default: `./dist/lib/${basename(files.default)}` }]] : [],
);

export const CLIENT_EXPORTS: Readonly<Record<string, Export>> = {
  ...Object.fromEntries(nodeExports),
  "./browser": { types: "./dist/types/shared/sdk/browser/index.d.ts", default: "./dist/browser/index.js" },
};

const versionsOf = (names: readonly string[]): Record<string, string> =>
  Object.fromEntries(Object.entries(manifest.dependencies).filter(([name]) => names.includes(name)));

export const CLIENT_MANIFEST = {
  name: "cotal-client",
  version: manifest.version,
  description: "The client library of Cotal: messaging, sign-in, endpoints and workflow runs.",
  license: manifest.license,
  type: "module",
  private: manifest.private,
  engines: manifest.engines,
  exports: CLIENT_EXPORTS,
  dependencies: versionsOf(INSTALLED_PACKAGES),
  peerDependencies: versionsOf([LOCK_ADDON]),
  peerDependenciesMeta: { [LOCK_ADDON]: { optional: true } },
};
