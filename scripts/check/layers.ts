/**
 * Checks the direction of imports in shipped code. Tests, scripts and examples may import anything.
 *
 * Invariants
 * 1. A folder imports only those before it in `ORDER`. A daemon imports no other daemon.
 * 2. A feature's `contract`, `rows` and `permissions` do no I/O: they import only each other and `PURE_PACKAGES`.
 * 3. A feature's `client` imports no feature's `server`, directly or through other files.
 * 4. The CLI imports nothing from the manager. What both need is in `shared/agents`.
 * 5. The programs in `coding/workflows` are interpreted, so they import only each other, and nothing else imports them.
 * 6. The package's exports, which are also those of `cotal-client`, import only `shared` and the client's packages.
 * 7. Code that only one program uses is in that program's folder, except for a `contract`, `rows` or `permissions`,
 *    and for the general helpers in `shared/core/async`.
 * 8. Only `REGISTRATIONS` import `coding`, and each of its folders has the layer of the program that runs it.
 */
import { isBuiltin } from "node:module";
import { BUILT_IN_WORKFLOW } from "../../shared/application/contract.ts";
import { BUNDLED_PACKAGES, INSTALLED_PACKAGES } from "../client/packages.ts";
import { type Import, importsOf, isProductSource, packageOf, parseSource, resolveImport } from "./source.ts";
import { type Finding, type Tree } from "./tree.ts";

const FEATURES = [
  "core",
  "endpoints",
  "identity",
  "messaging",
  "requests",
  "checkpoints",
  "actions",
  "pools",
  "spaces",
  "user-services",
  "delegation",
  "agents",
  "workflows",
  "serving",
  "a2a",
];
/** These combine the features. */
const COMBINING = ["application", "profiles", "sdk", "mcp", "backup", "daemon", "local"];
const ORDER = [
  ...[...FEATURES, ...COMBINING].map((name) => `shared/${name}`),
  "services",
  "launcher",
  "cli",
  "console",
  "coding",
];

/** A feature's client takes the session, and its permissions belong to a profile. Only the types may be imported. */
const TYPES_FOR_ALL = new Set([
  "shared/sdk/session/types.ts",
  "shared/sdk/session/options.ts",
  "shared/profiles/matrix.ts",
]);

/** Files that may import the contracts and rows of later features, with the reason. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  "shared/endpoints/client/builtin-digests.ts": "every caller needs the digests of the core daemons' commands",
  "shared/endpoints/server/answer.ts": "any request may present a capability handle",
  "shared/identity/contract/exchange.ts": "the token exchange also accepts the grant of an attach session",
  "shared/messaging/contract/delivery.ts": "the delivery service's released cluster also has the commands of requests",
  "shared/workflows/client/read-workflow.ts": "a workflow can import the application's built-in workflow",
  "shared/actions/server/facts.ts": "a goal can be an item of a pool",
};

/** The only files of the core that import `coding`: one for each program, and three for the library. */
export const REGISTRATIONS: readonly string[] = [
  "cli/application.ts",
  "cli/deployment/application.ts",
  "console/server/application.ts",
  "console/web/application.ts",
  "services/manager/application.ts",
  "services/manager/runner/application.ts",
  "services/workflow/application.ts",
  "exports/source/agents.ts",
  "shared/application/contract.ts",
  "shared/application/language/steps.ts",
];
const MAX_REGISTRATION_LINES = 30;

/** The layer of each folder of `coding`, and the part of a feature that it corresponds to. The first match applies. */
const CODING_FOLDERS: readonly (readonly [folder: string, layer: string, part?: string])[] = [
  ["coding/workflows/", "coding"],
  ["coding/console/", "console"],
  ["coding/cli/", "cli"],
  ["coding/manager/", "services/manager"],
  ["coding/steps/host/", "services/workflow"],
  ["coding/steps/", "shared/application", "language"],
  ["coding/contract/", "shared/application", "contract"],
  ["coding/client/", "shared/application", "client"],
  ["coding/", "shared/application"],
];
const codingFolderOf = (file: string) => CODING_FOLDERS.find(([folder]) => file.startsWith(folder));

type Packages = Readonly<Record<string, readonly string[] | "*">>;

/** With the allowed names. None of them does I/O or generates random values. */
const PURE_PACKAGES: Packages = {
  zod: "*",
  canonicalize: "*",
  "node:crypto": ["createHash", "hash"],
  ajv: ["Ajv2020", "ErrorObject", "KeywordCxt", "_"],
  re2js: ["RE2Set"],
  "lru-cache": ["LRUCache"],
};

/** The workflow language does no I/O either, and nor do the steps that a feature adds to it. */
const isLanguageFile = (file: string): boolean => partOf(file) === "language";
const LANGUAGE_PACKAGES: Packages = {
  acorn: "*",
  "@sveltejs/acorn-typescript": "*",
  re2js: "*",
  "lru-cache": ["LRUCache"],
  "node:path": ["posix"],
  zod: "*",
  "node:crypto": ["hash"],
};

/** What the built-in workflows may import besides each other. */
const FOR_WORKFLOWS = new Set(BUILT_IN_WORKFLOW ? [BUILT_IN_WORKFLOW.specifier, ...BUILT_IN_WORKFLOW.shipped] : []);

const folderOf = (file: string): string =>
  codingFolderOf(file)?.[1] ?? /^(?:shared|services)\/[^/]+|^[^/]+/.exec(file)?.[0] ?? file;
const rankOf = (file: string): number =>
  ORDER.indexOf(folderOf(file).startsWith("services/") ? "services" : folderOf(file));
/** The file or folder directly under a feature, such as `client` for both `client.ts` and `client/inbox.ts`. */
const partOf = (file: string): string => codingFolderOf(file)?.[2] ?? /^shared\/[^/]+\/([^/.]+)/.exec(file)?.[1] ?? "";
const isPure = (file: string): boolean => ["contract", "rows", "permissions"].includes(partOf(file));

export function checkLayers(tree: Tree): Finding {
  const problems: string[] = [];
  const graph = new Map<string, string[]>();
  const graphWithTypes = new Map<string, string[]>();
  for (const file of tree.files.filter(isProductSource)) {
    if (rankOf(file) < 0) {
      problems.push(`${file}: has no layer; add its folder to scripts/check/layers.ts`);
      continue;
    }
    const imports = importsOf(parseSource(file, tree.read(file)));
    for (const imported of imports) {
      const problem = checkImport(file, imported);
      if (problem !== undefined) problems.push(`${file}:${imported.line}: ${problem}`);
    }
    const valueImports = imports.filter(({ isType }) => !isType);
    graph.set(file, targetsOf(file, valueImports));
    graphWithTypes.set(file, targetsOf(file, imports));
  }
  for (const file of tree.files.filter((each) => each.startsWith("exports/source/")))
    graphWithTypes.set(file, targetsOf(file, importsOf(parseSource(file, tree.read(file)))));
  for (const [file, targets] of graphWithTypes) {
    if (file.startsWith("exports/") && targets.some((target) => isForbiddenImport(file, target)))
      problems.push(`${file}: only a registration may import coding`);
    if (REGISTRATIONS.includes(file) && tree.read(file).split("\n").length > MAX_REGISTRATION_LINES)
      problems.push(
        `${file}: a registration may have at most ${MAX_REGISTRATION_LINES} lines; move its logic to coding`,
      );
  }
  problems.push(...serverCodeInClients(graph), ...foreignCodeInExports(tree), ...codeOfOneProgram(graphWithTypes));
  return { problems };
}

const targetsOf = (file: string, imports: readonly Import[]): string[] =>
  imports.flatMap(({ specifier = "" }) => resolveImport(file, specifier) ?? []);

const isForbiddenImport = (file: string, target = ""): boolean =>
  target.startsWith("coding/") && !file.startsWith("coding/") && !REGISTRATIONS.includes(file);

function checkImport(file: string, { specifier, names, isType }: Import): string | undefined {
  if (specifier === undefined) return "a computed import path cannot be checked";
  const target = resolveImport(file, specifier);
  if (isForbiddenImport(file, target)) return `imports ${target}; only a registration may import coding`;
  if (file.startsWith("coding/workflows/")) {
    const isAllowed = target?.startsWith("coding/workflows/") === true || FOR_WORKFLOWS.has(target ?? specifier);
    return isAllowed ? undefined : `is a workflow, so it may not import ${target ?? specifier}`;
  }
  const isLanguage = isLanguageFile(file);
  if (target === undefined) {
    if (isLanguage) return checkPackage(LANGUAGE_PACKAGES, specifier, names);
    return isPure(file) ? checkPackage(PURE_PACKAGES, specifier, names) : undefined;
  }
  if (target === "package.json") return undefined;
  if (rankOf(target) < 0) return `imports ${target}, which is outside the layers`;
  if (folderOf(file) === "cli" && folderOf(target) === "services/manager")
    return `the CLI may not import ${target}; move what it shares with the manager to shared/agents`;
  const mayImport = isPure(target) || (isLanguage && (isLanguageFile(target) || partOf(target) === "async"));
  if ((isPure(file) || isLanguage) && !mayImport) return `must do no I/O, so it may not import ${target}`;
  if (folderOf(target) === folderOf(file) || rankOf(target) < rankOf(file)) return undefined;
  if ((isType && TYPES_FOR_ALL.has(target)) || (file in EXCEPTIONS && isPure(target))) return undefined;
  return `imports ${rankOf(target) === rankOf(file) ? "sideways" : "upwards"}: ${folderOf(file)} uses ${target}`;
}

function checkPackage(packages: Packages, specifier: string, names: readonly string[] | undefined): string | undefined {
  const allowed = packages[packageOf(specifier)];
  if (allowed === undefined)
    return `may import only the packages ${Object.keys(packages).join(", ")}; not ${specifier}`;
  if (allowed === "*") return undefined;
  const forbidden = names?.filter((name) => !allowed.includes(name)) ?? ["everything"];
  if (forbidden.length === 0) return undefined;
  return `may import only ${allowed.join(", ")} from ${specifier}; not ${forbidden.join(", ")}`;
}

function serverCodeInClients(graph: ReadonlyMap<string, readonly string[]>): string[] {
  // A map's iterator also visits the entries that are added on the way.
  const reached = new Map([...graph.keys()].filter((file) => partOf(file) === "client").map((file) => [file, file]));
  const problems: string[] = [];
  for (const [file, path] of reached) {
    for (const target of graph.get(file) ?? []) {
      if (partOf(target) === "server") problems.push(`${path}: a client imports server code: ${target}`);
      else if (!reached.has(target)) reached.set(target, `${path} -> ${target}`);
    }
  }
  return problems;
}

/** A program is a daemon, the launcher, the CLI or the console. What only the package's exports use is the library. */
function codeOfOneProgram(graph: ReadonlyMap<string, readonly string[]>): string[] {
  const isShared = (file: string): boolean => folderOf(file).startsWith("shared/");
  const programFiles = [...graph.keys()].filter((file) => !isShared(file));
  const programsByFile = new Map<string, string[]>();
  for (const [program, files] of Map.groupBy(programFiles, folderOf)) {
    // A set's iterator also visits the values that are added on the way.
    const reached = new Set(files);
    for (const file of reached) for (const target of graph.get(file) ?? []) if (isShared(target)) reached.add(target);
    for (const file of reached) programsByFile.set(file, [...(programsByFile.get(file) ?? []), program]);
  }
  return [...graph.keys()]
    .filter((file) => isShared(file) && !isPure(file) && !file.startsWith("shared/core/async/"))
    .flatMap((file) => {
      const [program, ...others] = programsByFile.get(file) ?? [];
      if (program === undefined || program === "exports" || others.length > 0) return [];
      return `${file}: only ${program} uses it; move it there`;
    });
}

function foreignCodeInExports({ files, read }: Tree): string[] {
  const allowedPackages = new Set([...INSTALLED_PACKAGES, ...BUNDLED_PACKAGES]);
  const reached = new Map(files.filter((file) => file.startsWith("exports/source/")).map((file) => [file, file]));
  const problems: string[] = [];
  for (const [file, path] of reached) {
    for (const { specifier, isType } of importsOf(parseSource(file, read(file)))) {
      if (specifier === undefined || isType || isBuiltin(specifier)) continue;
      const target = resolveImport(file, specifier);
      if (target === undefined) {
        if (!allowedPackages.has(packageOf(specifier)))
          problems.push(`${path}: the client package may not import ${specifier}; see scripts/client/packages.ts`);
      } else if (folderOf(target).startsWith("shared/")) {
        if (files.includes(target) && !reached.has(target)) reached.set(target, `${path} -> ${target}`);
      } else if (target !== "package.json") {
        problems.push(`${path}: the client package may not import ${target}; move it to shared`);
      }
    }
  }
  return problems;
}
