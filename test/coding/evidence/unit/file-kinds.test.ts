import { expect, test } from "vitest";
import { hasOnlyTypes, isManifest, kindOf } from "../../../../coding/manager/evidence/observe/file-kinds.ts";

const KINDS = {
  test: "a.test.ts test/parse.js tests/test_a.py a_test.go tests/parse.rs src/tests.rs src/test/java/ATest.java spec/a_spec.rb t/a.t xmltest.cpp testxml.c smoketest.js",
  "test-support":
    "scripts/test.sh tests/conftest.py test/helpers/a.js test/fixtures/a.test.js __snapshots__/a.snap testdata/a_test.go tests/a.h tests/common/mod.rs tests/.env tests/words.txt",
  source:
    "latest.py contest.js latest.cpp contests.c shortest.cc hittest.cpp testament.c src/selftest.c backtest.py src/a.ts bin/tool a.zig src/latest.js src/main/java/KeySpec.java test/server.go src/history.js docs/build.py lib/rack/test/cookie.rb .github/scripts/release.js",
  types: "index.d.ts a.pyi",
  data: "templates/a.html schema.sql locales/en.json data/words.txt",
  settings:
    "package.json Cargo.lock CMakeLists.txt requirements-dev.txt Makefile vite.config.ts requirements/dev.txt constraints.txt .babelrc .mocharc.js .cargo/config.toml src/prompt.md",
  document:
    "README.md LICENSE-MIT docs/logo.svg .github/workflows/test.yml changelog.d/12.bugfix tests/README.md LICENSE.txt docs/usage.txt .gitignore",
};

test.each(Object.entries(KINDS))("files of the kind %s", (kind, paths) => {
  expect(paths.split(" ").filter((path) => kindOf(path) !== kind)).toEqual([]);
});

test("a manifest among tests makes no package", () => {
  expect(["web/package.json", "test/fixtures/app/package.json"].map(isManifest)).toEqual([true, false]);
});

test.each([
  ['import type { A } from "./a";\n\n/** B. */\nexport interface B {\n  a: A;\n}\nexport type C =\n  | 1;\n', true],
  ["export type A = 1;\nexport const a = 1;\n", false],
  ["export enum A {\n  One,\n}\n", false],
  ['import "./polyfill";\n', false],
  ['export * from "./a";\n', false],
])("%j has only types: %s", (text, expected) => {
  expect(hasOnlyTypes(text)).toBe(expected);
});
