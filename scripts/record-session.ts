/**
 * `node scripts/record-session.ts`: runs the coding tutorial's first task with the real CLI on a terminal, and writes
 * the recording to docs/images/session.svg. Run it again when the output of `cotal do` changes.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { ensureBroker } from "../launcher/broker/install.ts";
import { CODING_TUTORIAL } from "../test/docs/pages.ts";
import { FIRST_TASK_END, followSteps, prepareHome, tutorialSteps } from "../test/docs/tutorial.ts";
import { userEnv } from "../test/support/programs/installed-package.ts";
import { ROOT } from "./generate/generated.ts";
import { recordTask } from "./record-session/record.ts";
import { toSvg } from "./record-session/svg.ts";

const FILE = "docs/images/session.svg";
const TITLE = "cotal do with the scripted agent, which has no model. Waits are shortened.";

const steps = tutorialSteps(CODING_TUTORIAL, { endHeading: FIRST_TASK_END });
const taskIndex = steps.findIndex(({ script }) => script.startsWith("cotal do"));
const task = steps[taskIndex];
if (task === undefined) throw new Error("the tutorial has no task");

const broker = await ensureBroker(process.env, console.error);
const home = realpathSync(mkdtempSync(join(tmpdir(), "cotal-recording-")));
// The bundles import some packages from the checkout's node_modules.
const build = mkdtempSync(join(ROOT, ".test-build-"));
const bin = join(home, "bin");
const env = {
  HOME: home,
  PATH: [bin, userEnv()["PATH"]].join(delimiter),
  LANG: "C.UTF-8",
  NATS_SERVER_BIN: broker.path,
};

try {
  execFileSync(process.execPath, [join(ROOT, "scripts/build.ts"), "--js-only", "--out", build], { stdio: "inherit" });
  mkdirSync(bin);
  const launcher = `#!/bin/sh\nexec "${process.execPath}" "${join(build, "cli/main.js")}" "$@"\n`;
  writeFileSync(join(bin, "cotal"), launcher, { mode: 0o755 });
  await prepareHome(home);
  await followSteps({ home, env }, steps.slice(0, taskIndex));
  try {
    const frames = await recordTask(task.script, { home, cwd: join(home, "cart"), env });
    writeFileSync(join(ROOT, FILE), toSvg(frames, TITLE));
    console.log(`Wrote ${FILE}, with ${frames.length} frames.`);
  } finally {
    execFileSync("cotal", ["down"], { env });
  }
} finally {
  for (const directory of [home, build]) rmSync(directory, { recursive: true, force: true });
}
