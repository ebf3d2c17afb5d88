import { describe, expect, test } from "vitest";
import { checkLayers } from "../../../scripts/check/layers.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";

const problemsOf = (file: string, text: string): readonly string[] =>
  checkLayers(memoryTree({ [file]: text })).problems;

describe("the layer check", () => {
  test.each([
    ["a layer below", "shared/client/a.ts", `import { x } from "../protocol/base/names.ts";`],
    ["its own module", "services/auth/main.ts", `import { x } from "./edge/a.ts";`],
    ["broker importing trust", "shared/broker/a.ts", `import { x } from "../trust/jwt.ts";`],
    [
      "a service importing a library",
      "services/auth/edge/a.ts",
      `import { x } from "../../../shared/daemon/process/health.ts";`,
    ],
    ["the toolkit importing both sides", "shared/endpoint/a.ts", `import "../client/a.ts"; import "../serve/a.ts";`],
    ["cli importing the launcher", "cli/up.ts", `import { x } from "../launcher/main.ts";`],
    ["cli importing the package file", "cli/up.ts", `import about from "../package.json" with { type: "json" };`],
    ["daemon importing the errors", "shared/daemon/a.ts", `import { x } from "../protocol/base/errors.ts";`],
    [
      "protocol importing its three packages",
      "shared/protocol/a.ts",
      `import { z } from "zod"; import { createHash } from "node:crypto";`,
    ],
    ["an import in a comment", "shared/protocol/a.ts", `// import { x } from "../trust/jwt.ts";\nexport const a = 1;`],
    ["any module importing a package", "shared/broker/a.ts", `import { connect } from "node:net";`],
  ])("allows %s", (_what, file, text) => {
    expect(problemsOf(file, text)).toEqual([]);
  });

  test.each([
    ["an import upwards", "shared/protocol/a.ts", `import { x } from "../trust/jwt.ts";`, /upwards.*layer 0.*layer 2/],
    ["a type-only import upwards", "shared/grants/a.ts", `import { type X } from "../trust/jwt.ts";`, /upwards/],
    ["a re-export upwards", "shared/grants/a.ts", `export * from "../client/index.ts";`, /upwards/],
    ["a dynamic import upwards", "shared/trust/a.ts", `await import("../client/index.ts");`, /upwards/],
    ["an import type upwards", "shared/trust/a.ts", `type X = import("../client/index.ts").X;`, /upwards/],
    ["the package's own name upwards", "shared/trust/a.ts", `import { x } from "cotal";`, /upwards/],
    ["trust importing broker", "shared/trust/a.ts", `import { x } from "../broker/connect.ts";`, /sideways/],
    ["client importing serve", "shared/client/a.ts", `import { x } from "../serve/reply.ts";`, /sideways/],
    ["client importing the toolkit", "shared/client/a.ts", `import { x } from "../endpoint/a.ts";`, /upwards/],
    ["the toolkit importing daemon", "shared/endpoint/a.ts", `import { x } from "../daemon/a.ts";`, /sideways/],
    ["a service importing another service", "services/auth/a.ts", `import { x } from "../delivery/a.ts";`, /sideways/],
    [
      "daemon importing subjects",
      "shared/daemon/a.ts",
      `import { x } from "../protocol/base/subjects.ts";`,
      /may import only/,
    ],
    ["a test", "shared/broker/a.ts", `import { x } from "../../test/support/nats.ts";`, /outside the layers/],
    ["a script", "cli/a.ts", `import { x } from "../scripts/check.ts";`, /outside the layers/],
    ["a computed import", "cli/a.ts", `const name = "x"; await import(name);`, /computed/],
    [
      "protocol importing the file system",
      "shared/protocol/a.ts",
      `import { readFileSync } from "node:fs";`,
      /only the packages/,
    ],
    [
      "protocol importing a random generator",
      "shared/protocol/a.ts",
      `import { createHash, randomUUID } from "node:crypto";`,
      /not randomUUID/,
    ],
    [
      "protocol importing all of crypto",
      "shared/protocol/a.ts",
      `import * as crypto from "node:crypto";`,
      /not everything/,
    ],
    ["protocol importing another package", "shared/protocol/a.ts", `import pino from "pino";`, /only the packages/],
    ["a folder without a layer", "shared/attic/a.ts", `export const a = 1;`, /has no layer/],
    ["a module without a layer", "shared/client/a.ts", `import { x } from "../attic/a.ts";`, /outside the layers/],
  ])("rejects %s", (_what, file, text, reason) => {
    const problems = problemsOf(file, text);
    expect(problems).toHaveLength(1);
    expect(problems[0]).toMatch(reason);
  });

  test("reports the file and line", () => {
    expect(problemsOf("cli/a.ts", `\n\nimport "../scripts/check.ts";`)[0]).toMatch(/^cli\/a\.ts:3: /);
  });
});
