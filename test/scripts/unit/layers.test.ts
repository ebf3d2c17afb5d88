import { posix } from "node:path";
import { describe, expect, test } from "vitest";
import { checkLayers } from "../../../scripts/check/layers.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";

/** Makes each quoted path from the repository's root relative to the file. */
const source = (file, text) =>
  text.replaceAll(
    /(?<=")(?:shared|services|launcher|coding|test|scripts|package)[^"]+/g,
    (path) => `./${posix.relative(posix.dirname(file), path)}`,
  );
const problemsIn = (files: Record<string, string>) =>
  checkLayers(memoryTree(Object.fromEntries(Object.entries(files).map(([file, text]) => [file, source(file, text)]))))
    .problems;

describe("the layer check", () => {
  test.each([
    ["an earlier feature", "shared/pools/client.ts", `import { x } from "shared/actions/client/a.ts";`],
    ["its own daemon", "services/auth/main.ts", `import { x } from "./edge/a.ts";`],
    ["a daemon importing shared code", "services/auth/a.ts", `import { x } from "shared/daemon/a.ts";`],
    [
      "the SDK importing both sides",
      "shared/sdk/a.ts",
      `import "shared/pools/client.ts"; import "shared/pools/server/a.ts";`,
    ],
    ["cli importing the launcher", "cli/up.ts", `import { x } from "launcher/main.ts";`],
    ["cli importing the package file", "cli/up.ts", `import about from "package.json" with { type: "json" };`],
    ["a contract importing rows", "shared/pools/contract.ts", `import { x } from "shared/actions/rows/a.ts";`],
    [
      "a contract importing pure packages",
      "shared/core/contract/a.ts",
      `import { z } from "zod"; import { createHash } from "node:crypto";`,
    ],
    ["an import in a comment", "shared/core/a.ts", `// import { x } from "shared/pools/a.ts";\nexport const a = 1;`],
    ["other code importing any package", "shared/core/broker/a.ts", `import { connect } from "node:net";`],
    ["the session's type", "shared/pools/client.ts", `import type { Session } from "shared/sdk/session/types.ts";`],
    [
      "a client importing a server's type",
      "shared/pools/client.ts",
      `import type { X } from "shared/actions/server/a.ts";`,
    ],
    ["coding importing agents", "coding/forge/a.ts", `import { x } from "shared/agents/a.ts";`],
    ["a registration", "services/manager/application.ts", `import { x } from "coding/manager/a.ts";`],
    ["added steps importing the language", "coding/steps/a.ts", `import "shared/workflows/language/a.ts";`],
    ["a workflow importing another", "coding/workflows/do.ts", `import { x } from "coding/workflows/do/prompts.ts";`],
    ["a listed exception", "shared/actions/server/facts.ts", `import { x } from "shared/pools/rows.ts";`],
  ])("allows %s", (_what, file, text) => {
    expect(problemsIn({ [file]: text })).toEqual([]);
  });

  test.each([
    [
      "a later feature",
      "shared/actions/a.ts",
      `import { x } from "shared/pools/rows.ts";`,
      /upwards: shared.actions uses/,
    ],
    ["a later feature's type", "shared/actions/a.ts", `import type { X } from "shared/pools/a.ts";`, /upwards/],
    ["agents importing coding", "shared/agents/a.ts", `import { x } from "coding/setup/a.ts";`, /only a registration/],
    [
      "the manager importing coding",
      "services/manager/a.ts",
      `import type { X } from "coding/manager/a.ts";`,
      /only a registration/,
    ],
    [
      "coding's CLI importing its manager",
      "coding/cli/a.ts",
      `import { x } from "coding/manager/a.ts";`,
      /the CLI may not/,
    ],
    [
      "the language importing coding",
      "shared/workflows/language/a.ts",
      `import "coding/contract/a.ts";`,
      /only a registration/,
    ],
    ["added steps importing a client", "coding/steps/a.ts", `import "../client/a.ts";`, /no I.O/],
    ["a workflow importing Node", "coding/workflows/do.ts", `import { x } from "node:fs";`, /is a workflow/],
    [
      "a workflow importing the library",
      "coding/workflows/do.ts",
      `import { x } from "shared/core/a.ts";`,
      /is a workflow/,
    ],
    ["cli importing a workflow", "coding/cli/a.ts", `import { x } from "coding/workflows/do.ts";`, /upwards/],
    ["a re-export upwards", "shared/core/a.ts", `export * from "shared/sdk/index.ts";`, /upwards/],
    ["a dynamic import upwards", "shared/core/a.ts", `await import("shared/sdk/index.ts");`, /upwards/],
    ["an import type upwards", "shared/core/a.ts", `type X = import("shared/sdk/index.ts").X;`, /upwards/],
    ["the package's own name upwards", "shared/core/a.ts", `import { x } from "cotal";`, /upwards/],
    [
      "a value of the session",
      "shared/pools/client.ts",
      `import { x } from "shared/sdk/session/options.ts";`,
      /upwards/,
    ],
    [
      "I/O through an exception",
      "shared/actions/server/facts.ts",
      `import { x } from "shared/pools/client.ts";`,
      /upwards/,
    ],
    ["cli importing the manager", "cli/a.ts", `import { x } from "services/manager/runner/a.ts";`, /CLI may not/],
    [
      "cli importing a type of the manager",
      "cli/a.ts",
      `import type { X } from "services/manager/a.ts";`,
      /CLI may not/,
    ],
    ["a daemon importing another", "services/auth/a.ts", `import { x } from "../delivery/a.ts";`, /sideways/],
    ["a client importing a server", "shared/pools/client.ts", `import { x } from "./server/a.ts";`, /server code/],
    ["rows importing the broker", "shared/pools/rows.ts", `import { x } from "shared/core/broker/a.ts";`, /no I.O/],
    [
      "the language importing a client",
      "shared/workflows/language/a.ts",
      `import { x } from "../client/a.ts";`,
      /no I.O/,
    ],
    [
      "the language importing the file system",
      "shared/workflows/language/a.ts",
      `import "node:fs";`,
      /only the packages/,
    ],
    ["a test", "shared/core/a.ts", `import { x } from "test/support/nats.ts";`, /outside the layers/],
    ["a script", "cli/a.ts", `import { x } from "scripts/check.ts";`, /outside the layers/],
    ["a computed import", "cli/a.ts", `const name = "x"; await import(name);`, /computed/],
    ["a contract importing the file system", "shared/pools/contract/a.ts", `import "node:fs";`, /only the packages/],
    [
      "a contract importing a random generator",
      "shared/pools/contract.ts",
      `import { createHash, randomUUID } from "node:crypto";`,
      /not randomUUID/,
    ],
    [
      "a contract importing all of crypto",
      "shared/pools/contract.ts",
      `import * as crypto from "node:crypto";`,
      /not everything/,
    ],
    [
      "permissions importing another package",
      "shared/pools/permissions.ts",
      `import pino from "pino";`,
      /only the packages/,
    ],
    ["a folder without a layer", "shared/attic/a.ts", `export const a = 1;`, /has no layer/],
    ["an import of such a folder", "shared/sdk/a.ts", `import { x } from "../attic/a.ts";`, /outside the layers/],
  ])("rejects %s", (_what, file, text, reason) => {
    expect(problemsIn({ [file]: text })).toEqual([expect.stringMatching(reason)]);
  });

  test("finds server code that a client imports through another file", () => {
    const helper = { "shared/pools/a.ts": `import "./server/b.ts";` };
    expect(problemsIn(helper)).toEqual([]);
    expect(problemsIn({ ...helper, "shared/pools/client.ts": `import "./a.ts";` })).toEqual([
      "shared/pools/client.ts -> shared/pools/a.ts: a client imports server code: shared/pools/server/b.ts",
    ]);
  });

  test.each(["cli/a.ts", "launcher/a.ts", "services/auth/a.ts"])("rejects an export of the package from %s", (file) => {
    const exporting = (from) => problemsIn({ "exports/source/a.ts": `export * from "../../${from}";`, [from]: "" });
    expect(exporting("shared/local/a.ts")).toEqual([]);
    expect(exporting(file)).toEqual([
      `exports/source/a.ts: the client package may not import ${file}; move it to shared`,
    ]);
  });

  test("finds a package that an export loads through other files, and that the client package lacks", () => {
    const loading = (text) =>
      problemsIn({
        "exports/source/a.ts": `export * from "shared/sdk/a.ts";`,
        "shared/sdk/a.ts": `await import("./b.ts");`,
        "shared/sdk/b.ts": text,
        "shared/sdk/not-exported.ts": `import "fastify";`,
      });
    expect(loading(`import "node:fs"; import "ajv/dist/2020.js"; import "jose";`)).toEqual([]);
    expect(loading(`import "@lydell/node-pty";`)).toEqual([
      expect.stringMatching(/a\.ts -> shared\/sdk\/b\.ts: the client package may not import @lydell\/node-pty/),
    ]);
  });

  describe("code in shared that one program uses", () => {
    const importing = (file) => `import "${file}";`;
    const usedByAuth = {
      "services/auth/a.ts": importing("shared/pools/a.ts"),
      "services/auth/b.ts": importing("shared/pools/a.ts"),
      "shared/pools/a.ts": importing("shared/core/b.ts"),
      "shared/core/b.ts": "",
    };

    test("is rejected, together with the files that only it imports", () => {
      expect(problemsIn(usedByAuth).toSorted()).toEqual([
        "shared/core/b.ts: only services/auth uses it; move it there",
        "shared/pools/a.ts: only services/auth uses it; move it there",
      ]);
    });

    test.each(["services/delivery/a.ts", "cli/a.ts", "exports/source/a.ts"])(
      "is allowed once %s uses it too",
      (file) => {
        expect(problemsIn({ ...usedByAuth, [file]: importing("shared/pools/a.ts") })).toEqual([]);
      },
    );

    test("is allowed in a feature's rows, which describe stored data", () => {
      expect(
        problemsIn({ "services/auth/a.ts": importing("shared/pools/rows.ts"), "shared/pools/rows.ts": "" }),
      ).toEqual([]);
    });
  });

  test("reports the file and line", () => {
    expect(problemsIn({ "cli/a.ts": `\n\nimport "scripts/check.ts";` })[0]).toMatch(/^cli\/a\.ts:3: /);
  });
});
