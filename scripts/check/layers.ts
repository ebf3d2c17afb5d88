/**
 * Checks that imports go down the layers, never up or sideways.
 *
 * Every source file under `shared/`, `services/`, `launcher/` and `cli/` must belong to a layer. Tests, scripts and
 * examples may import anything, and the product may not import them.
 */
import { type Import, importsOf, isProductSource, parseSource, resolveImport } from "./source.ts";
import { type Finding, type Tree } from "./tree.ts";

type Module = {
  readonly path: string;
  readonly layer: number;
  /** Modules of the same layer that this one may import. */
  readonly beside?: readonly string[];
  /** If set, the only files of other modules that this one may import. */
  readonly only?: readonly string[];
  /** If set, the only packages that this one may import, with the allowed names (`*` for all). */
  readonly packages?: Readonly<Record<string, readonly string[] | "*">>;
};

const MODULES: readonly Module[] = [
  {
    // The package list keeps the protocol free of I/O and randomness.
    path: "shared/protocol",
    layer: 0,
    packages: {
      zod: "*",
      canonicalize: "*",
      "node:crypto": ["createHash", "hash"],
      ajv: ["Ajv2020", "ErrorObject", "KeywordCxt", "_"],
      re2js: ["RE2Set"],
      "lru-cache": ["LRUCache"],
    },
  },
  { path: "shared/core/async", layer: 0 },
  { path: "shared/grants", layer: 1 },
  {
    // The package list keeps the workflow language free of I/O.
    path: "shared/workflows/language",
    layer: 1,
    packages: {
      acorn: "*",
      "@sveltejs/acorn-typescript": "*",
      re2js: "*",
      "node:path": ["posix"],
      zod: "*",
      "node:crypto": ["hash"],
    },
  },
  { path: "shared/files", layer: 1 },
  { path: "shared/core", layer: 1 },
  { path: "shared/core/tracing", layer: 1 },
  { path: "shared/agents/files", layer: 2 },
  { path: "shared/trust", layer: 2 },
  { path: "shared/broker", layer: 2, beside: ["shared/trust"] },
  { path: "shared/ledger", layer: 3 },
  { path: "shared/client", layer: 3 },
  { path: "shared/serve", layer: 3 },
  { path: "shared/backup", layer: 4 },
  { path: "shared/endpoint", layer: 4 },
  { path: "shared/serving", layer: 4 },
  { path: "shared/mcp", layer: 4 },
  {
    // Process concerns only: this module must not depend on subjects or permission profiles.
    path: "shared/daemon/process",
    layer: 4,
    only: [
      "shared/core/async/backoff.ts",
      "shared/core/async/deferred.ts",
      "shared/core/async/timings.ts",
      "shared/core/async/wait.ts",
      "shared/core/contract/errors.ts",
      "shared/core/broker/connection/connect.ts",
      "shared/core/broker/leases/lease.ts",
      "shared/core/keys/lifetimes.ts",
    ],
  },
  { path: "shared/daemon", layer: 5 },
  { path: "launcher", layer: 7 },
  { path: "cli", layer: 8 },
  { path: "console", layer: 9 },
];

/** Each folder of `services/` is a separate module in this layer. */
const SERVICE_LAYER = 6;

function moduleOf(file: string): Module | undefined {
  const service = /^services\/[^/]+(?=\/)/.exec(file)?.[0];
  if (service !== undefined) return { path: service, layer: SERVICE_LAYER };
  return MODULES.find(({ path }) => file.startsWith(`${path}/`));
}

export function checkLayers(tree: Tree): Finding {
  const problems: string[] = [];
  for (const file of tree.files.filter(isProductSource)) {
    const module = moduleOf(file);
    if (module === undefined) {
      problems.push(`${file}: has no layer; add its folder to scripts/check/layers.ts`);
      continue;
    }
    for (const imported of importsOf(parseSource(file, tree.read(file)))) {
      const problem = checkImport(file, module, imported);
      if (problem !== undefined) problems.push(`${file}:${imported.line}: ${problem}`);
    }
  }
  return { problems };
}

function checkImport(file: string, from: Module, { specifier, names }: Import): string | undefined {
  if (specifier === undefined) return "a computed import path cannot be checked";
  const target = resolveImport(file, specifier);
  return target === undefined ? checkPackageImport(from, specifier, names) : checkFileImport(from, target);
}

function checkFileImport(from: Module, target: string): string | undefined {
  if (target === "package.json") return undefined;
  const to = moduleOf(target);
  if (to === undefined) return `imports ${target}, which is outside the layers`;
  if (to.path === from.path) return undefined;
  if (from.only !== undefined) {
    return from.only.includes(target)
      ? undefined
      : `${from.path} may import only ${from.only.join(", ")}; not ${target}`;
  }
  if (to.layer < from.layer || (from.beside?.includes(to.path) ?? false)) return undefined;
  const direction = to.layer === from.layer ? "sideways" : "upwards";
  return `imports ${direction}: ${from.path} (layer ${from.layer}) uses ${target} (layer ${to.layer})`;
}

function checkPackageImport(from: Module, specifier: string, names: readonly string[] | undefined): string | undefined {
  if (from.packages === undefined) return undefined;
  const allowed = from.packages[packageOf(specifier)];
  if (allowed === undefined) {
    return `${from.path} may import only the packages ${Object.keys(from.packages).join(", ")}; not ${specifier}`;
  }
  if (allowed === "*") return undefined;
  const forbidden = names?.filter((name) => !allowed.includes(name)) ?? ["everything"];
  if (forbidden.length === 0) return undefined;
  return `${from.path} may import only ${allowed.join(", ")} from ${specifier}; not ${forbidden.join(", ")}`;
}

function packageOf(specifier: string): string {
  return specifier.split("/", specifier.startsWith("@") ? 2 : 1).join("/");
}
