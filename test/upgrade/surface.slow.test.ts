/**
 * `surface.txt` lists the public names of the newest release, which include those of every earlier one. Never edit it
 * to make this test pass: a failure here means that a user's program would break.
 */
import { cpSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { execaSync } from "execa";
import { expect, test } from "vitest";
import { readTeamFile } from "../../shared/agents/files/team-file.ts";
import { compareWith } from "./compare.ts";
import {
  CHECKOUT,
  EIGHTH_RELEASE,
  FIFTH_RELEASE,
  FOURTH_RELEASE,
  LAST_TWO_RELEASES,
  NEWEST_RELEASE,
  SECOND_RELEASE,
  SEVENTH_RELEASE,
  SIXTH_RELEASE,
  THIRD_RELEASE,
  cliAt,
  extractRelease,
  hasRelease,
  scratchDirectory,
} from "./release.ts";
import { currentSurface } from "./surface.ts";

/** A field that a user or a caller must supply. It may become optional. */
const REQUIRED_INPUT = /^(?:file |endpoint \S+ \S+ input).* required$/;
const OUTPUT_TYPE = /^endpoint \S+ \S+ output\S* (?!required$)/;

const pathOf = (line: string) => line.replace(/ (?:".*"|\S+)$/, "");

/** Returns the lines that are gone, and the new lines that break a released caller. */
function breakingChanges(released: ReadonlySet<string>, current: ReadonlySet<string>): string[] {
  const paths = new Set([...released].map(pathOf));
  const removed = [...released].filter((line) => !current.has(line) && !REQUIRED_INPUT.test(line));
  const added = [...current].filter((line) => !released.has(line));
  const required = added.filter((line) => REQUIRED_INPUT.test(line) && paths.has(line.replace(/\.[^.]+$/, "")));
  // A released client parses replies with its own schemas, and so rejects a new state or type in a field that it knows.
  const widened = added.filter(
    (line) => OUTPUT_TYPE.test(line) && paths.has(pathOf(line)) && !released.has(`${pathOf(line)} any`),
  );
  return [
    ...removed.map((line) => `removed: ${line}`),
    ...required.map((line) => `released callers do not send: ${line}`),
    ...widened.map((line) => `released clients reject: ${line}`),
  ];
}

/** The lists of the last two releases. The newest release contains the list of the one before it. */
function recordedSurfaces(): string[] {
  const newest = readFileSync(join(import.meta.dirname, "surface.txt"), "utf8");
  if (!hasRelease) return [newest];
  return [newest, execaSync({ cwd: CHECKOUT.root })`git show ${NEWEST_RELEASE}:test/upgrade/surface.txt`.stdout];
}

test("every released name still exists, and endpoint commands and personas keep their fields", async () => {
  const cli = cliAt(CHECKOUT, scratchDirectory());
  await cli.up();
  // Starts the gateway, which is on standby until it is used.
  await cli.json("serving", "list");
  const current = new Set(await currentSurface(cli.state));
  for (const released of recordedSurfaces())
    expect(breakingChanges(new Set(released.trimEnd().split("\n")), current)).toEqual([]);
}, 300_000);

test.runIf(hasRelease)("the last two releases' fields keep their types, and their manuals' files exist", async () => {
  const breaksOf = await compareWith(CHECKOUT.root);
  for (const release of LAST_TWO_RELEASES)
    expect.soft(await breaksOf(await extractRelease(release)), release).toEqual([]);
});

test("a team file and a persona with every released field keep their meaning", () => {
  const [files, project] = [join(import.meta.dirname, "every-field"), scratchDirectory()];
  cpSync(join(files, "cotal.yaml"), join(project, "cotal.yaml"));
  cpSync(join(files, "complete.md"), join(project, ".cotal", "agents", "complete.md"));
  const { space, personas, warnings } = readTeamFile(join(project, "cotal.yaml"));
  const complete = {
    role: "review",
    kind: "agent",
    description: "Reviews changes",
    tags: ["code", "tests"],
    subscribe: ["general"],
    allowSubscribe: ["general", "team.>"],
    allowPublish: ["general"],
    quiet: ["team.news"],
    muted: ["team.noise"],
    agent: "acp",
    model: "4.10",
    variant: "high",
    launchOptions: { verbose: "true" },
    capabilities: ["com.example.words:worker"],
    owner: "u_example",
    command: ["node", "agent.js"],
    env: ["API_KEY"],
    cwd: "src",
    permissions: "deny",
    acceptFrom: ["cli"],
    turnTimeout: 600_000,
    stopWhenIdle: 300_000,
    maxTurnsPerHour: 10,
    maxTokensPerDay: 1_000_000,
    supervise: { maxRestarts: 2, restartWindow: 60_000 },
    instructions: "Review each change.",
    metadata: { colour: "blue" },
  };
  expect({ space, warnings }).toEqual({ space: "main", warnings: [] });
  expect(personas).toMatchObject([
    { ...complete, name: "complete" },
    { ...complete, name: "by_path", allowPublish: ["general", "reviews"] },
    {
      ...complete,
      name: "overridden",
      model: "other",
      supervise: false,
      allowSubscribe: ["general", "team.>", "reviews"],
    },
    { name: "inline", agent: "scripted", instructions: "Be brief.", subscribe: ["reviews"], permissions: "ask" },
  ]);
});

test.runIf(hasRelease).each([
  { release: SECOND_RELEASE, expected: ["audit.js", "release.js", "review.js"] },
  { release: THIRD_RELEASE, expected: ["audit.js", "do.js", "release.js", "review.js"] },
  { release: FOURTH_RELEASE, expected: ["audit.js", "do-plan.js", "do.js", "release.js", "review.js"] },
  { release: FIFTH_RELEASE, expected: ["audit.js", "release.js", "review.js"] },
  { release: SIXTH_RELEASE, expected: ["audit.js", "do-plan.js", "do.js", "release.js", "review.js"] },
  { release: SEVENTH_RELEASE, expected: ["audit.js", "do-plan.js", "do.js", "release.js", "review.js"] },
  { release: EIGHTH_RELEASE, expected: ["audit.js", "do-plan.js", "do.js", "release.js", "review.js"] },
])("the example workflows of $release still compile", async ({ release, expected }) => {
  const examples = join(await extractRelease(release, "examples/workflows"), "examples", "workflows");
  const files = globSync("*.js", { cwd: examples }).sort();
  const items = await cliAt(CHECKOUT, scratchDirectory(), examples).json("run", "check", ...files);
  expect(items.filter(({ kind }) => kind === "checked")).toMatchObject(expected.map((file) => ({ file, valid: true })));
});
