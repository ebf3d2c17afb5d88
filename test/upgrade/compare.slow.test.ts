/** Shows that the comparison finds breaking changes. surface.slow.test.ts applies it to this checkout. */
import { chmodSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { matching } from "../support/programs/cli.ts";
import { compareWith } from "./compare.ts";
import { FIFTH_RELEASE, FOURTH_RELEASE, extractRelease, hasRelease, replaceIn } from "./release.ts";

test.runIf(hasRelease)("it finds that 0.5.0 made `link` nullable and deleted two workflows", async () => {
  const breaksOf = await compareWith(await extractRelease(FIFTH_RELEASE));
  expect(await breaksOf(await extractRelease(FOURTH_RELEASE))).toEqual([
    "notification.link can now be null",
    "file examples/workflows/do-plan.js is gone",
    "file examples/workflows/do.js is gone",
  ]);
});

const RUNS = "shared/workflows/contract/shapes.ts";
const SESSION = "shared/sdk/session";

/** Each edits 0.5.0: the file, a text in it, its replacement, and what the comparison must then report. */
const BREAKING = [
  [
    RUNS,
    "startedBy: z.string(),",
    "startedBy: z.string().nullable(),",
    [
      "endpoint ai.cotal.workflow.v1 run-show output.startedBy can now be null",
      "json run.startedBy can now be null",
      /^sdk runs .*\.startedBy can now be null$/,
    ],
  ],
  [
    RUNS,
    "task: unlisted(z.string()),",
    "task: unlisted(z.string().nullable()),",
    ["endpoint ai.cotal.workflow.v1 run-show output.task can now be null"],
  ],
  [
    "cli/backup/commands/backup.ts",
    "space: target.space, folder, digest, messages,",
    "space: target.space || null, folder: folder || undefined, messages: String(messages),",
    [
      "json backup.space can now be null",
      "json backup.folder can now be missing",
      "json backup.digest is gone",
      "json backup.messages can now be string",
    ],
  ],
  ["cli/identity/commands/whoami.ts", 'kind: "whoami"', 'kind: "identity"', ["json whoami is gone"]],
  [
    "cli/webhooks/triggers/listener.ts",
    "JSON.stringify({ result, message, runId })",
    "JSON.stringify({ result, message, runId: runId ?? null })",
    ["trigger answer.runId can now be null"],
  ],
  [
    "docs/reference/exchange-openapi.json",
    '"bearer": {\n            "type": "string"',
    '"bearer": {\n            "type": ["string", "null"]',
    ["route POST /exchange 200.bearer can now be null"],
  ],
  [
    `${SESSION}/types.ts`,
    "readonly stream: string;",
    "readonly stream: string | null;",
    [/^sdk client .*\.stream can now be null$/],
  ],
  [
    `${SESSION}/options.ts`,
    "readonly servers?: readonly string[];",
    "readonly servers: string;",
    ["sdk client connect(0).servers is now required", "sdk client connect(0).servers can no longer be array"],
  ],
  [
    `${SESSION}/types.ts`,
    'readonly waitsFor?: "delivery";',
    'readonly waitsFor?: "delivery"; readonly note: string;',
    ["type client Sent.note is now required"],
  ],
  [
    "exports/workflow.d.ts",
    "function duration(text: Cotal.Duration): number;",
    "function duration(text: string): number | null;",
    ["workflow duration() can now be null", "workflow duration(0) can no longer be number"],
  ],
  [
    "shared/mcp/message-tools.ts",
    "z.object({ role: z.string(), text: Text })",
    "z.object({ role: z.string(), text: Text, topic: Text })",
    [/^tool \w+\.topic is now required$/],
  ],
  ["package.json", '"examples/workflows",', "", ["file examples/workflows/review.js is no longer in the package"]],
] as const;

test.runIf(hasRelease)(
  "a string field that becomes nullable fails the check, as do other breaking changes",
  async () => {
    const [released, changed] = [await extractRelease(FIFTH_RELEASE), await extractRelease(FIFTH_RELEASE)];
    for (const [file, text, replacement] of BREAKING) replaceIn(changed, file, text, replacement);
    rmSync(join(changed, "services/trust/initialise.ts"));
    chmodSync(join(changed, "deploy/setup"), 0o644);

    const breaksOf = await compareWith(changed);
    const found = await breaksOf(released);
    for (const expected of BREAKING.flatMap(([, , , reports]) => [...reports]))
      expect.soft(found).toContainEqual(typeof expected === "string" ? expected : matching(expected));
    expect(found).toContain("file services/trust/initialise.ts is gone");
    expect(found).toContain("file deploy/setup is no longer executable");
  },
);

test.runIf(hasRelease)("new fields, new states, and arguments that allow more pass the check", async () => {
  const [released, changed] = [await extractRelease(FIFTH_RELEASE), await extractRelease(FIFTH_RELEASE)];
  replaceIn(changed, RUNS, "startedBy: z.string(),", "startedBy: z.string(), note: unlisted(z.string().nullable()),");
  replaceIn(changed, `${SESSION}/types.ts`, 'waitsFor?: "delivery";', 'waitsFor?: "delivery" | "manager";');
  replaceIn(changed, `${SESSION}/options.ts`, "readonly link?: string;", "readonly link?: string; retries?: number;");
  replaceIn(
    changed,
    "exports/workflow.d.ts",
    "duration(text: Cotal.Duration)",
    "duration(text?: Cotal.Duration | null)",
  );
  const breaksOf = await compareWith(changed);
  expect(await breaksOf(released)).toEqual([]);
});
