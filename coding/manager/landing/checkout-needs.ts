/**
 * Works out what the user must install in their checkout after a change has landed there. Go, Cargo, Maven and Gradle
 * download what they lack by themselves.
 */
import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { CheckoutNeed } from "../../contract/checkout-needs.ts";
import type { ChangeRef } from "../../contract/workspace.ts";
import { isSample, readText, upwards } from "../../setup/files.ts";
import { TOOLS } from "../../setup/node-project.ts";
import { dependenciesInPyproject } from "../../setup/python-manifests.ts";
import { virtualEnvironmentIn } from "../../setup/python-project.ts";
import { isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { readFile } from "../evidence/observe/project.ts";
import type { Git } from "../processes/git.ts";

type Installer = { readonly lockfiles: readonly string[]; readonly command: readonly string[] };
type Installation = Omit<CheckoutNeed, "files">;
type Family = {
  /** By a manifest's name, returns the part of its text that says what must be installed. */
  readonly manifests: Readonly<Record<string, (text: string) => unknown>>;
  readonly installers: readonly Installer[];
  /** The command for a project without a lockfile. */
  readonly otherwise: readonly string[];
};

const MAX_FILES = 50;
/** Such as `requirements-dev.txt` or `requirements/base.txt`. */
const REQUIREMENTS_FILE = /(?:^|\/)(?:[\w.-]*requirements[\w.-]*|requirements\/[\w.-]+)\.txt$/;
/** A line that is empty or a comment, or that sets the project's own version, such as `version="1.2",`. */
const UNRELATED_LINE = /^\s*(?:$|#|(?:\w+\.)?version\s*=)/;
/** The line in `pyvenv.cfg` of an environment that uv has made. Such an environment lacks pip. */
const MADE_BY_UV = /^uv = /m;

const relevantLines = (text: string): string[] => text.split("\n").filter((line) => !UNRELATED_LINE.test(line));
const jsonFields =
  (...names: string[]) =>
  (text: string): unknown[] => {
    const manifest = parseJson(text);
    return names.map((name) => (isObject(manifest) ? manifest[name] : undefined));
  };

const FAMILIES: readonly Family[] = [
  {
    manifests: {
      "package.json": jsonFields("dependencies", "devDependencies", "optionalDependencies", "overrides", "resolutions"),
    },
    installers: Object.entries(TOOLS).map(([tool, { lockfiles }]) => ({ lockfiles, command: [tool, "install"] })),
    otherwise: ["npm", "install"],
  },
  {
    manifests: { "pyproject.toml": dependenciesInPyproject, "setup.py": relevantLines, "setup.cfg": relevantLines },
    installers: [
      { lockfiles: ["uv.lock"], command: ["uv", "sync"] },
      { lockfiles: ["poetry.lock"], command: ["poetry", "install"] },
      { lockfiles: ["pdm.lock"], command: ["pdm", "install"] },
    ],
    otherwise: ["pip", "install", "-e", "."],
  },
  {
    manifests: { Pipfile: relevantLines, "Pipfile.lock": relevantLines },
    installers: [],
    otherwise: ["pipenv", "install", "--dev"],
  },
  {
    manifests: { Gemfile: relevantLines, "Gemfile.lock": relevantLines, "gems.rb": relevantLines },
    installers: [],
    otherwise: ["bundle", "install"],
  },
  {
    manifests: { "composer.json": jsonFields("require", "require-dev") },
    installers: [{ lockfiles: ["composer.lock"], command: ["composer", "install"] }],
    otherwise: ["composer", "update"],
  },
];

/** `partOf` returns what must differ for the installation to be needed. */
type Rule = Installation & { readonly partOf: (text: string) => unknown };

function ruleFor(checkout: string, path: string): Rule | undefined {
  const name = basename(path);
  if (REQUIREMENTS_FILE.test(path)) {
    const directory = basename(dirname(path)) === "requirements" ? dirname(dirname(path)) : dirname(path);
    return { directory, command: ["pip", "install", "-r", relative(directory, path)], partOf: relevantLines };
  }
  for (const family of FAMILIES) {
    const isLockfile = family.installers.some(({ lockfiles }) => lockfiles.includes(name));
    const partOf = isLockfile ? relevantLines : Object.hasOwn(family.manifests, name) && family.manifests[name];
    if (partOf) return { ...installationOf(checkout, family, dirname(path)), partOf };
  }
  return undefined;
}

/** The lockfile of a workspace is above its packages. */
function installationOf(checkout: string, { installers, otherwise }: Family, project: string): Installation {
  for (const directory of upwards(project)) {
    const isThere = (name: string): boolean => existsSync(join(checkout, directory, name));
    const installer = installers.find(({ lockfiles }) => lockfiles.some(isThere));
    if (installer !== undefined) return { directory, command: [...installer.command] };
  }
  return { directory: project, command: [...otherwise] };
}

function hasUvEnvironment(checkout: string, directory: string): boolean {
  const name = virtualEnvironmentIn(join(checkout, directory));
  return name !== undefined && MADE_BY_UV.test(readText(checkout, join(directory, name, "pyvenv.cfg")));
}

/** `checkout` is the directory that has the landed files. */
export async function findCheckoutNeeds(
  git: Git,
  checkout: string,
  { base, commit }: Pick<ChangeRef, "base" | "commit">,
): Promise<CheckoutNeed[]> {
  const edited = (await git.changedFiles(checkout, base, commit)).flatMap(({ kind, path }) => {
    const rule = kind === "deleted" || isSample(path) ? undefined : ruleFor(checkout, path);
    return rule === undefined ? [] : { ...rule, kind, path };
  });
  const textAt = (revision: string, path: string): Promise<string> =>
    readFile({ git, repository: checkout, commit: revision }, path);

  const needs = new Map<string, CheckoutNeed>();
  for (const { kind, path, directory, command, partOf } of edited.slice(0, MAX_FILES)) {
    const before = kind === "added" ? "" : await textAt(base, path);
    if (isDeepStrictEqual(partOf(before), partOf(await textAt(commit, path)))) continue;
    const usable = command[0] === "pip" && hasUvEnvironment(checkout, directory) ? ["uv", ...command] : command;
    const key = JSON.stringify([directory, usable]);
    needs.set(key, { files: [...(needs.get(key)?.files ?? []), path], directory, command: usable });
  }
  return [...needs.values()];
}
