/** Infers a package's usual test commands from its manifests. */
import { join, relative } from "node:path";
import { findProgram, readText } from "../../setup/files.ts";
import { choosePackageManager, readManifest, workspaceRoot } from "../../setup/node-project.ts";
import { isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { tryListFolder } from "../../../shared/core/files.ts";
import { parseToml } from "../../../shared/core/toml.ts";
import { shellQuote } from "../../../shared/core/shell-quote.ts";
import { type Package, hasFile } from "./package.ts";
import { djangoTests, pythonTests } from "./python-tests.ts";

/** `tool` names the kind of tests, as `testToolOf` does. The command runs in `directory`, or else in the package. */
export type ManifestTests = {
  readonly tool: string;
  readonly source: string;
  readonly command: string;
  readonly directory?: string | undefined;
};

type Found = string | { readonly command: string; readonly directory: string } | undefined;
type Ecosystem = {
  readonly tool: string;
  /** The files that make a directory a package. */
  readonly manifests: readonly string[];
  readonly tests: (found: Package) => Found;
};

/** Where CMake and Meson build. The usual name, `build`, may be a tracked folder. */
const BUILD_FOLDER = "cotal-build";
/** The call `project(`, which the build file of a mere subdirectory lacks. */
const DECLARES_PROJECT = /^\s*project\s*\(/im;
/** `enable_testing()` or `include(CTest)`. */
const ENABLES_CTEST = /^\s*(?:enable_testing\s*\(|include\s*\(\s*CTest\b)/im;
/** `sum_test.rb`, `test_sum.rb` or `sum_spec.rb`. */
const RUBY_TEST = /^test_.*\.rb$|_(?:test|spec)\.rb$/;
/** `Rake::TestTask.new`, `Minitest::TestTask.create` or `task :test`. */
const RAKE_TEST_TASK = /TestTask|\btask\W+test\b/;

function nodeTests({ directory, around, shell }: Package): Found {
  const script = readManifest(directory, ".").scripts["test"];
  // `npm init` writes a script that always fails.
  if (!script || script.includes("no test specified")) return undefined;
  const repository = around.at(-1) ?? directory;
  const root = join(repository, workspaceRoot(repository, relative(repository, directory) || "."));
  const { tool, command } = choosePackageManager(root, root, shell);
  return [...command, tool === "bun" ? "run test" : "test"].join(" ");
}

/** Without `--workspace`, Cargo tests only the root package of a workspace, or its default members. */
function cargoTests({ directory }: Package): Found {
  return "workspace" in parseToml(readText(directory, "Cargo.toml")) ? "cargo test --workspace" : "cargo test";
}

/** A module is built from its outermost parent, together with the modules that it needs. */
function mavenTests({ directory, around }: Package): Found {
  const firstWithout = around.findIndex((each) => !hasFile({ directory: each }, "pom.xml"));
  const root = (firstWithout === -1 ? around.at(-1) : around[firstWithout - 1]) ?? directory;
  const maven = hasFile({ directory: root }, "mvnw") ? "./mvnw" : "mvn";
  const modules = root === directory ? "" : ` -pl ${shellQuote(relative(root, directory))} -am`;
  return { command: `${maven}${modules} test`, directory: root };
}

function gradleTests({ directory, around, shell }: Package): Found {
  const root = around.find((each) => hasFile({ directory: each }, "gradlew"));
  if (root === undefined) return findProgram(shell, "gradle") && "gradle test";
  const subproject = root === directory ? "" : ` -p ${shellQuote(relative(root, directory))}`;
  return { command: `./gradlew${subproject} test`, directory: root };
}

function hasRubyTests(folder: string, depth = 3): boolean {
  const hasBelow = (name: string): boolean => depth > 0 && hasRubyTests(join(folder, name), depth - 1);
  const names = tryListFolder(folder);
  return names.some((name) => RUBY_TEST.test(name)) || names.some(hasBelow);
}

/** Many other projects have a Gemfile for their website or tools, so a Ruby package must have Ruby tests. */
function rubyTests(found: Package): Found {
  const { directory } = found;
  const bundler = hasFile(found, "Gemfile") ? "bundle exec " : "";
  const hasRakeTask = RAKE_TEST_TASK.test(readText(directory, "Rakefile"));
  if (hasRubyTests(join(directory, "spec"))) {
    return hasRakeTask && !hasFile(found, ".rspec") ? `${bundler}rake test` : `${bundler}rspec`;
  }
  if (!hasRubyTests(join(directory, "test"))) return undefined;
  return hasFile(found, "bin/rails") ? "bin/rails test" : `${bundler}rake test`;
}

function phpTests(found: Package): Found {
  const manifest = parseJson(readText(found.directory, "composer.json"));
  if (isObject(manifest) && isObject(manifest["scripts"]) && "test" in manifest["scripts"]) return "composer test";
  if (hasFile(found, "tests/Pest.php")) return "vendor/bin/pest";
  return hasFile(found, "phpunit.xml", "phpunit.xml.dist", "phpunit.dist.xml") ? "vendor/bin/phpunit" : undefined;
}

function cmakeTests({ directory }: Package): Found {
  const text = readText(directory, "CMakeLists.txt");
  if (!DECLARES_PROJECT.test(text) || !ENABLES_CTEST.test(text)) return undefined;
  return [
    `cmake -S . -B ${BUILD_FOLDER}`,
    `cmake --build ${BUILD_FOLDER} --parallel 4`,
    `ctest --test-dir ${BUILD_FOLDER} --output-on-failure --no-tests=error`,
  ].join(" && ");
}

function mesonTests({ directory }: Package): Found {
  if (!DECLARES_PROJECT.test(readText(directory, "meson.build"))) return undefined;
  return `meson setup ${BUILD_FOLDER} && meson test -C ${BUILD_FOLDER} --print-errorlogs`;
}

const PYTHON: Ecosystem = {
  tool: "python",
  manifests: ["pyproject.toml", "setup.py", "setup.cfg", "pytest.ini", "tox.ini", "requirements.txt"],
  tests: pythonTests,
};

/** In order of preference. Ruby and PHP come first, because their `package.json` usually tests only the front end. */
const ECOSYSTEMS: readonly Ecosystem[] = [
  { tool: "ruby", manifests: ["Gemfile", "Rakefile"], tests: rubyTests },
  { tool: "php", manifests: ["composer.json"], tests: phpTests },
  { tool: "node", manifests: ["package.json"], tests: nodeTests },
  { tool: "cargo", manifests: ["Cargo.toml"], tests: cargoTests },
  { tool: "go", manifests: ["go.mod"], tests: () => "go test ./..." },
  PYTHON,
  { tool: "python", manifests: ["manage.py"], tests: djangoTests },
  { tool: "maven", manifests: ["pom.xml"], tests: mavenTests },
  { tool: "gradle", manifests: ["build.gradle", "build.gradle.kts", "gradlew"], tests: gradleTests },
  { tool: "cmake", manifests: ["CMakeLists.txt"], tests: cmakeTests },
  { tool: "meson", manifests: ["meson.build"], tests: mesonTests },
  { tool: "mix", manifests: ["mix.exs"], tests: () => "mix test" },
  { tool: "swift", manifests: ["Package.swift"], tests: () => "swift test" },
];

/** A project's root may have Python tests without any manifest. In another directory, they belong to a package above. */
export function manifestTests(found: Package, isProjectRoot: boolean): ManifestTests[] {
  return ECOSYSTEMS.flatMap((ecosystem) => {
    const manifest = ecosystem.manifests.find((name) => hasFile(found, name));
    if (manifest === undefined && !(isProjectRoot && ecosystem === PYTHON)) return [];
    const tests = ecosystem.tests(found);
    if (tests === undefined) return [];
    const { tool } = ecosystem;
    return { tool, source: manifest ?? "the test files", ...(typeof tests === "string" ? { command: tests } : tests) };
  });
}
