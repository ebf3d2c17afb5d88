/** Measures lines with test runners from the registries, and with Go. It needs npm's registry, uv, PyPI, Go and Make. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PYTHON_BRANCHES, REACT_COMPONENT, javascriptBranches } from "../support/line-samples.ts";
import { expectMarkedLines, expectSameWithout, measure, text } from "../support/lines.ts";

/** Call it in a `describe`. */
function scratchFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "cotal-runners-"));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

describe("JavaScript", () => {
  const folder = scratchFolder();
  beforeAll(() => {
    const runners = ["jest@30", "mocha@11", "c8@10", "nyc@17", "tsx@4", "vitest@3", "@vitest/coverage-v8@3"];
    const compilers = ["ts-jest@29", "typescript@5", "@babel/preset-env@7", "@babel/preset-react@7"];
    const views = ["react@19", "react-dom@19", "vue@3", "@vitejs/plugin-vue@6", "@vue/test-utils@2", "happy-dom@20"];
    const packages = [...runners, ...compilers, ...views];
    const install = (prefix: string, names: string[]) =>
      execFileSync("npm", ["install", "--prefix", prefix, "--prefer-offline", "--no-audit", ...names]);
    install(folder, packages);
    install(join(folder, "newer"), ["vitest@5", "vite@8", "happy-dom@20"]);
  }, 600_000);
  /** The project finds its packages in the folder above it. */
  const withTools = (command: string): string =>
    `ln -sfn ${folder}/node_modules ../node_modules; PATH=${folder}/node_modules/.bin:$PATH; ${command}`;

  const vitest3 = "node ../node_modules/vitest/vitest.mjs";
  const vitest5 = `node ${folder}/newer/node_modules/vitest/vitest.mjs`;

  /** Returns the files before and after a change that adds the branches. */
  function project(path: string, syntax: "require" | "import", settings: object = {}) {
    const start = syntax === "require" ? "exports.run =" : "export const run =";
    const load = syntax === "require" ? 'const { run } = require("./branches");' : `import { run } from "./${path}";`;
    const files = {
      "package.json": JSON.stringify(settings),
      ".gitignore": "coverage\n.nyc_output\nnode_modules\n",
      [path]: `${start} () => {};\n`,
      [path.replace("branches", "a.test")]: `${load}\nit("runs", () => void run());\n`,
    };
    return { files, changed: { [path]: javascriptBranches(start) } };
  }
  const commonJs = project("branches.js", "require");
  const esModule = project("branches.js", "import", { type: "module" });
  const babel = (targets: string) =>
    project("branches.js", "import", { babel: { presets: [["@babel/env", { targets }]] } });
  const tsJest = (target: string) =>
    project("branches.ts", "import", {
      jest: { transform: { ts$: ["ts-jest", { diagnostics: false, tsconfig: { target } }] } },
    });

  test.for([
    ["Jest", "jest", commonJs],
    ["Jest without a compiler", "jest --transform {}", commonJs],
    ["Jest with ES modules", "NODE_OPTIONS=--experimental-vm-modules jest", esModule],
    ["Jest with Babel", "jest", babel("node 20")],
    ["Jest with Babel for old browsers", "jest", babel("ie 11")],
    ["ts-jest", "jest", tsJest("es2022")],
    ["ts-jest for old browsers", "jest", tsJest("es5")],
    ["Mocha", "mocha *.test.js", commonJs],
    ["Mocha with ES modules", "mocha *.test.js", esModule],
    ["tsx", "tsx $(which mocha) *.test.ts", project("branches.ts", "import")],
    ["tsx with ES modules", "tsx $(which mocha) *.test.ts", project("branches.ts", "import", { type: "module" })],
  ] as const)("%s", async ([, command, { files, changed }]) => {
    expectMarkedLines(await measure(withTools(command), files, changed), changed);
  });

  test.for([
    ["jest --coverage", commonJs],
    ["jest --coverage --coverageProvider=v8", commonJs],
    ["c8 -r lcovonly mocha *.test.js", commonJs],
    ["c8 -r lcovonly tsx $(which mocha) *.test.ts", project("branches.ts", "import", { type: "module" })],
    ["nyc -r lcovonly mocha *.test.js", commonJs],
    [`${vitest3} run --globals --coverage --coverage.reporter=lcovonly`, esModule],
  ] as const)("%s writes the same coverage as without measuring", async ([command, { files, changed }]) => {
    const script = withTools(`${command} && cp coverage/lcov.info ../own.info`);
    const result = await measure(script, files, changed);
    expectMarkedLines(result, changed);
    expectSameWithout(script, result.folder, "own.info");
  });

  test.for(["jest", `${vitest3} run --globals`])("a broken branch in a React component, with %s", async (command) => {
    const files = {
      "package.json": JSON.stringify({ babel: { presets: [["@babel/env", { targets: "node 20" }], "@babel/react"] } }),
      "greeting.jsx": "export const Greeting = () => null;\n",
      "greeting.test.jsx": text(
        'import React from "react";',
        'import { renderToString } from "react-dom/server";',
        'import { Greeting } from "./greeting.jsx";',
        'it("greets", () => void renderToString(<Greeting user={{ name: "A" }} items={[]} />));',
      ),
    };
    const changed = { "greeting.jsx": REACT_COMPONENT };
    expectMarkedLines(await measure(withTools(command), files, changed), changed);
  });

  const template = text(
    "<template>",
    '  <div class="counter">',
    "    <b>{{ count }}</b>",
    '    <p v-if="count > 9"> <!-- partly -->',
    "      {{ missing.crash() }} <!-- not run -->",
    "    </p>",
    "    <i>{{ count > 9 ? missing.crash() : 0 }}</i> <!-- partly -->",
    "    <u>{{ count < 9 ? count : '' }}</u> <!-- partly -->",
    '    <s v-if="count < 9">{{ count }}</s>',
    '    <a @click="missing.crash()">Crash</a> <!-- partly -->',
    '    <button @click="add">',
    "      Add",
    "    </button>",
    "  </div>",
    "</template>",
    "<style>b > i { color: red }</style>",
  );
  const SCRIPTS = {
    "script setup": text(
      '<script setup lang="ts">',
      'import { ref } from "vue";',
      "const count = ref<number>(0);",
      "function add(): void {",
      "  if (count.value < 0) return missing.crash(); // partly",
      "  count.value += 1;",
      "}",
      "function reset(): void {",
      "  missing.crash(); // not run",
      "}",
      "</script>",
    ),
    options: text(
      "<script>",
      "export default {",
      "  data: () => ({ count: 0 }),",
      "  methods: {",
      "    add() { this.count += 1; },",
      "    reset() { missing.crash(); }, // partly",
      "  },",
      "};",
      "</script>",
    ),
  };

  const counterProject = {
    "vitest.config.mjs": 'import vue from "@vitejs/plugin-vue";\nexport default { plugins: [vue()] };\n',
    "Counter.vue": "<template><button /></template>\n",
    "counter.test.js": text(
      'import { mount } from "@vue/test-utils";',
      'import Counter from "./Counter.vue";',
      'it("counts", () => mount(Counter).find("button").trigger("click"));',
    ),
  };

  test.for([
    ["script setup", "Vitest 3", vitest3],
    ["script setup", "Vitest 5", vitest5],
    ["options", "Vitest 5", vitest5],
  ] as const)("a Vue component with %s, under %s", async ([style, , vitest]) => {
    const changed = { "Counter.vue": `${template}${SCRIPTS[style]}` };
    const script = withTools(`${vitest} run --globals --environment=happy-dom`);
    expectMarkedLines(await measure(script, counterProject, changed), changed);
  });

  test.for(["script setup", "options"] as const)(
    "a Vue expression on several lines has run only if all its branches have, with %s",
    async (style) => {
      const expressions = text(
        "<template>",
        "  <button />",
        '  <p :title="count > 9',
        "    ? 'many' : count\" /> <!-- partly -->",
        '  <p :title="count < 9',
        "    ? count",
        '    : missing.crash()" /> <!-- partly -->',
        "  <p>{{ count > 9",
        "    ? 'many' : count }}</p> <!-- partly -->",
        '  <p v-if="count < 9" :class="{',
        "    few: count < 9 && count >= 0,",
        '  }" />',
        "</template>",
      );
      // No expression's first line changes.
      const before = expressions.replaceAll(" <!-- partly -->", "").replace("few", "some");
      const componentScript = SCRIPTS[style].replaceAll(/ \/\/ .*/g, "");
      const files = { ...counterProject, "Counter.vue": `${before}${componentScript}` };
      const changed = { "Counter.vue": `${expressions}${componentScript}` };
      const script = withTools(`${vitest3} run --globals --environment=happy-dom`);
      expectMarkedLines(await measure(script, files, changed), changed, 1);
    },
  );
});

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

  test("branches within a line, with the same coverage from pytest-cov as without measuring", async () => {
    const before = {
      ...files,
      "branches.py": "def run(): pass\n",
      "test_it.py": "from branches import run\ndef test_it(): run()\n",
    };
    const script = `${python} -m pytest --cov=branches --cov-branch --cov-report=lcov:../own.info`;
    const result = await measure(script, before, { "branches.py": PYTHON_BRANCHES });
    expectMarkedLines(result, { "branches.py": PYTHON_BRANCHES });
    expectSameWithout(script, result.folder, "own.info");
  });

  test("a case that nothing matches", async () => {
    const cases = {
      "calc.py": text(
        "def add(a, b):",
        "    match a:",
        "        case 0:  # not run",
        "            return missing  # not run",
        "        case 1 if b < 0: return missing  # partly",
        "        case _: return a + b",
      ),
    };
    expectMarkedLines(await measure(`${python} -m pytest`, files, cases), cases, 2);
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

  test("a line with several blocks ran only if all did, and a profile cannot show the right side of || or &&", async () => {
    const branches = {
      "sum/sum.go": text(
        "package sum",
        "func Sum(a, b int) int {",
        '\tif a < 0 { panic("négatif") } // partly',
        '\tremove := func() { panic("&&") } // partly',
        "\t_ = remove",
        "\tif a >= 0 && b > 0 {",
        "\t\tb += 0",
        "\t}",
        "\tif a < 0 && crash() { // unknown",
        "\t\treturn 0 // not run",
        "\t}",
        "\t_ = b > 0 || // unknown",
        "\t\tcrash() // unknown",
        "\tswitch a {",
        "\tcase 9: return 0 // not run",
        "\t}",
        "\treturn b + a",
        "}",
        'func crash() bool { panic("crash") } // not run',
      ),
    };
    expectMarkedLines(await measure("go test ./...", files, branches), branches, 5);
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
