/** Measures lines with test runners from the registries, and with Go. It needs npm's registry, uv, PyPI, Go and Make. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { expectMarkedLines, measure, text } from "../support/lines.ts";

/** Call it in a `describe`. */
function scratchFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "cotal-runners-"));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

describe("JavaScript", () => {
  const folder = scratchFolder();
  const bin = join(folder, "node_modules", ".bin");
  beforeAll(() => {
    const packages = ["jest@30", "mocha@11", "c8@10", "nyc@17", "tsx@4", "vitest@3", "@vitest/coverage-v8@3"];
    execFileSync("npm", ["install", "--prefix", folder, "--prefer-offline", "--no-audit", ...packages]);
  }, 600_000);
  const files = {
    "package.json": "{}",
    ".gitignore": "coverage\n.nyc_output\nnode_modules\n",
    "sum.js": "exports.sum = (a, b) => a + b;\n",
    "sum.test.js": 'const { sum } = require("./sum.js");\nit("adds", () => void sum(1, 2));\n',
  };
  const body = ["  if (a < 0) {", "    return missing(a); // not run", "  }", "  return a + b;", "};"];
  const changed = { "sum.js": text("exports.sum = (a, b) => {", ...body) };

  test.for(["jest", "jest --transform {}", "mocha *.test.js", "tsx $BIN/mocha *.test.js"])("%s", async (command) => {
    expectMarkedLines(await measure(`BIN=${bin}; $BIN/${command}`, files, changed), changed, 3);
  });

  const asModule = (source: string) => source.replace("exports.sum", "export const sum");
  test.for([
    "jest --coverage",
    "jest --coverage --coverageProvider=v8",
    "c8 $BIN/mocha *.test.js",
    "nyc $BIN/mocha *.test.js",
    "vitest run --globals --coverage --coverage.include=sum.js",
  ])("%s prints the same coverage as without measuring", async (command) => {
    const isVitest = command.startsWith("vitest");
    const suite = { "sum.test.js": 'import { sum } from "./sum.js";\nit("adds", () => void sum(1, 2));\n' };
    const before = isVitest ? { ...files, ...suite, "sum.js": asModule(files["sum.js"]) } : files;
    const after = isVitest ? { "sum.js": asModule(changed["sum.js"]) } : changed;
    // Vitest looks for its coverage package from the project.
    const link = `ln -sfn ${folder}/node_modules ../node_modules`;
    const script = `BIN=${bin}; ${link}; $BIN/${command} >../printed 2>&1 && grep '|' ../printed >../table`;
    const result = await measure(script, before, after);
    expectMarkedLines(result, after);
    expectSameWithout(script, result.folder, "table");
  });
});

/** Runs the script again without the measurement, and compares a file that it writes beside the worktree. */
function expectSameWithout(script: string, folder: string, name: string): void {
  const measured = readFileSync(join(folder, name), "utf8");
  execFileSync("sh", ["-c", script], { cwd: join(folder, "fix"), stdio: "ignore" });
  expect(measured).toMatch(/sum|calc/);
  expect(measured).toBe(readFileSync(join(folder, name), "utf8"));
}

// Python 3.12 has another mechanism than earlier versions.
describe.for(["3.11", "3.13"])("Python %s", (version) => {
  const folder = scratchFolder();
  const python = join(folder, "bin", "python");
  beforeAll(() => {
    // With pyenv, this makes the version's shim work.
    const env = { ...process.env, PYENV_VERSION: version };
    execFileSync("uv", ["venv", "--quiet", "--python", version, folder], { env });
    execFileSync("uv", ["pip", "install", "--quiet", "--python", python, "pytest-cov", "pytest-xdist", "django"]);
  }, 600_000);
  const files = {
    ".gitignore": ".coverage*\n__pycache__\n.pytest_cache\n",
    "calc.py": "def add(a, b):\n    return a - b\n",
    "test_calc.py": "import calc\ndef test_add():\n    calc.add(1, 2)\n",
  };
  const changed = {
    "calc.py": text("def add(a, b):", "    if a < 0:", "        return 1 // 0  # not run", "    return a + b"),
  };

  test.for(["pytest", "pytest -n 2"])("%s names a branch that no test takes, beside a real fix", async (command) => {
    const fix = { ...changed, "test_calc.py": "import calc\ndef test_add():\n    assert calc.add(1, 2) == 3\n" };
    expectMarkedLines(await measure(`${python} -m ${command}`, files, fix), changed, 2);
  });

  test("pytest-cov prints the same coverage as without measuring", async () => {
    const script = `${python} -m pytest --cov=calc --cov-branch --cov-report=term-missing >../printed && grep ^calc ../printed >../table`;
    const result = await measure(script, files, changed);
    expectMarkedLines(result, changed, 2);
    expectSameWithout(script, result.folder, "table");
  });

  test("a Django view that no test calls is not confirmed", async () => {
    const views = text("from django.http import HttpResponse", "def home(request):", '    return HttpResponse("home")');
    const purge = (...body: string[]) => ({ "shop/views.py": `${views}def purge(request):\n${text(...body)}` });
    const project = {
      ".gitignore": "__pycache__\n",
      "settings.py": text('SECRET_KEY = "test"', 'ROOT_URLCONF = "shop.urls"'),
      "shop/__init__.py": "",
      "shop/urls.py": text(
        "from django.urls import path",
        "from . import views",
        'urlpatterns = [path("", views.home), path("purge", views.purge)]',
      ),
      "shop/tests.py": text(
        "from django.test import SimpleTestCase",
        "class Home(SimpleTestCase):",
        '    def test_home(self): self.assertContains(self.client.get("/"), "home")',
      ),
      ...purge("    return HttpResponse()"),
    };
    const planted = purge("    Order.objects.all().delete()", "    return missing");
    const { after } = await measure(`${python} -m django test --settings=settings`, project, planted);
    expect(after).toMatchObject({
      status: "unconfirmed",
      reason: "none of the changed lines ran",
      lines: { notRun: [{ path: "shop/views.py", ranges: [{ first: 5, last: 6 }] }] },
    });
  });
});

describe("Go", () => {
  const goTest = (name: string, imports: string, call: string) =>
    text(`package ${name}`, `import ("testing"${imports})`, `func TestIt(t *testing.T) { ${call} }`);
  const files = {
    "go.mod": "module example.com/app\ngo 1.22\n",
    "sum/sum.go": "package sum\nfunc Sum(a, b int) int { return a + b }\n",
    "sum/sum_test.go": goTest("sum", "", "Sum(1, 2)"),
    "api/api_test.go": goTest("api", '; "example.com/app/sum"', "sum.Sum(0, 2)"),
    Makefile: "test:\n\tgo vet ./...\n\tgo test ./api\n\tgo test ./sum\n",
  };
  const changed = {
    "sum/sum.go": text(
      "package sum",
      "func Sum(a, b int) int {",
      "\tif a == 0 {",
      "\t\treturn b // Only the tests of another package get here.",
      "\t} else if a < 0 {",
      "\t\t/* Negative",
      "\t\t   numbers. */",
      '\t\tpanic("négatif") // not run',
      "\t}",
      "\treturn b + a",
      "}",
    ),
  };

  test.for(["go test ./...", "make test"])("%s", async (script) => {
    expectMarkedLines(await measure(script, files, changed), changed, 4);
  });

  test("the project's own profile stays the same, and a line that another package may run is not called not run", async () => {
    const script = "go test -coverprofile=../profile ./...";
    const { after, folder } = await measure(script, files, changed);
    const ranges = [4, 8].map((line) => ({ first: line, last: line }));
    expect(after).toMatchObject({ status: "passed", lines: { ran: 3, notRun: [], notMeasured: [{ ranges }] } });
    expectSameWithout(script, folder, "profile");
  });

  test("a module without tests is still not confirmed", async () => {
    const { "go.mod": manifest, "sum/sum.go": source } = files;
    const { after } = await measure("go test ./...", { "go.mod": manifest, "sum/sum.go": source }, changed);
    expect(after).toMatchObject({ status: "unconfirmed", reason: expect.stringContaining("ran no tests") });
  });
});
