/** Which test commands of a project's CI are named because its check does not run them. */
import { expect, test } from "vitest";
import { compareWithCi } from "../../../../coding/manager/evidence/ci/also-in-ci.ts";

const CI = ".github/workflows/ci.yml";
const scripts = (all: object, path = "package.json") => ({ [path]: JSON.stringify({ scripts: all }) });

async function named(check: string, steps: (string | object)[], files: Record<string, string> = {}, directory = ".") {
  const workflow = { jobs: { test: { steps: steps.map((run) => (typeof run === "string" ? { run } : run)) } } };
  const all = { [CI]: JSON.stringify(workflow), ...files };
  const read = async (path: string) => all[path] ?? "";
  const found = await compareWithCi(read, [CI, ".gitlab-ci.yml"], [{ command: ["sh", "-c", check] }], directory);
  return (found ?? []).map(({ command }) => command);
}

const PARTS = { "test:unit": "jest", "test:e2e": "node e2e.js" };
const WEB = scripts({ test: "vitest run" }, "web/package.json");

// The check is the first command, and runs the second. A check `true` shows that the second is otherwise named.
test.each<[string, string, Record<string, string>?]>([
  ["npm test", "npm run test:e2e", scripts({ ...PARTS, test: "npm run test:unit && npm run test:e2e" })],
  ["npm test", "npm run test:e2e", scripts({ ...PARTS, test: "run-s test:*" })],
  ["npm test", "npm run test:e2e", scripts({ ...PARTS, test: 'concurrently "npm:test:*"' })],
  ["npm test", "npm run test:e2e", scripts({ ...PARTS, test: "jest", posttest: "npm run test:e2e" })],
  ["npm test", "npm run test:ci", scripts({ test: "jest", "test:ci": "eslint . && cross-env CI=1 jest --ci" })],
  ["npm test", "yarn test --coverage", scripts({ test: "node test.js" })],
  ["npm test", "npx vitest run --reporter junit", scripts({ test: "vitest" })],
  ["npm test", "npm test -- --shard=${{ matrix.shard }}", scripts({ test: "jest" })],
  ["npm test", "npm test", scripts({ test: "npm test" })],
  ["npm test", "cd web && npm test", { ...WEB, ...scripts({ test: "npm test --workspaces" }) }],
  ["pnpm -r test", "pnpm --filter=web test", WEB],
  ["( cd api && pytest ) && ( cd web && npm test )", "npm --prefix web test", WEB],
  ["make test", "go test -race ./api/...", { Makefile: "test: unit\nunit:\n\tcd web\n\t@$(GO) test \\\n\t ./...\n" }],
  ["pytest", "make check", { Makefile: "check: lint\n\tpytest -q\nlint:\n\truff .\n" }],
  ["task test", "cargo test --locked", { "Taskfile.yml": "tasks: {test: {cmds: [task: unit]}, unit: cargo test}" }],
  ["./scripts/all.sh", "npm run test:e2e", { ...scripts(PARTS), "scripts/all.sh": "set -e\nnpm run test:e2e\n" }],
  [".venv/bin/python -m pytest", "pytest -v --cov=shop tests/unit"],
  ["pytest", "uv run pytest tests/unit", { "pyproject.toml": 'testpaths = [\n  "tests",\n]\n' }],
  ["python3 manage.py test", "python manage.py test --parallel 4"],
  ["composer test", "vendor/bin/phpunit", scripts({ test: ["@unit"], unit: "phpunit" }, "composer.json")],
  ["./mvnw test", "mvn -B clean package"],
])("%s runs the tests of %s", async (check, inCi, files) => {
  expect([await named(check, [inCi], files), (await named("true", [inCi], files)).length]).toEqual([[], 1]);
});

test.each<[string, string, Record<string, string>?]>([
  ["npm test", "npm run test:e2e", scripts({ ...PARTS, test: "npm run test:unit" })],
  ["npm test", "npm run e2e", scripts({ test: "jest", e2e: "playwright test" })],
  ["npm test", "npm run test:e2e", scripts({ test: "jest", "test:e2e": "jest --config e2e.json" })],
  ["npm run test:unit", "npm test", scripts({ ...PARTS, test: "npm run test:unit && npm run test:e2e" })],
  ["npm test", "cd web && npm test", { ...WEB, ...scripts({ test: "vitest run" }) }],
  ["mocha", "mocha --parallel test/e2e"],
  ["pytest tests/unit", "pytest"],
  ["pytest", "pytest -m slow"],
  ["pytest", "pytest tests/e2e", { "pytest.ini": "[pytest]\ntestpaths = tests/unit\n" }],
  ["go test ./...", "go test -tags integration ./..."],
  ["make test", "make integration", { Makefile: "test:\n\tpytest unit\nintegration:\n\tpytest integration\n" }],
  ["mvn test", "mvn verify"],
])("%s does not run the tests of %s", async (check, inCi, files) => {
  expect(await named(check, ["npm ci", "npm run lint", check, inCi, inCi], files)).toEqual([inCi]);
});

test("a command is named with its directory, unless that is another project's", async () => {
  const steps = [{ run: "pytest", "working-directory": "./api/" }];
  const files = { ".gitlab-ci.yml": "test:\n  script:\n    - cd web\n    - npm test\n" };
  expect(await named("npm test", steps, files)).toEqual(["cd api && pytest", "cd web && npm test"]);
  expect(await named("npm test", steps, files, "web")).toEqual([]);
});
