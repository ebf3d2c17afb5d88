/** Compares `cotal send` from the installed package with a bare nats.js script, from process start to exit. */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Project } from "../../support/programs/installed-package.ts";
import { freePort, startBroker } from "../../support/broker/nats-server.ts";
import { installedProject } from "../support/installation.ts";
import { type Report, benchLine } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";

const ROUNDS = 15;
const COTAL = join("node_modules", ".bin", "cotal");

export async function cli(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const project = installedProject();
  cpSync(join(import.meta.dirname, "bare-send.mjs"), join(project.directory, "bare-send.mjs"));
  const broker = await startBroker();
  cleanup.defer(broker.stop);
  cleanup.defer(() => rmSync(project.env["COTAL_STATE"], { recursive: true, force: true }));
  await project.run(COTAL, "up", "--detach", "--port", String(await freePort()));
  cleanup.defer(async () => {
    await project.run(COTAL, "down");
  });

  // The discarded first round creates the actor and the code cache.
  const { ours, bare } = await inTurn(
    ROUNDS,
    () => time(project, COTAL, "send", "general", "hello", "--as", "alice"),
    () => time(project, "node", "bare-send.mjs", broker.url),
  );
  const version = await project.run("node", "--version");
  for (const [key, metric] of [
    [
      "elapsedMs",
      { metric: "send", unit: "ms", aim: "ratio <= 2", note: `Node ${version}; bare: no sign-in, no storage` },
    ],
    ["cpuMs", { metric: "send-cpu", unit: "ms", note: "client process only" }],
  ] as const) {
    report(
      benchLine(
        "cli",
        metric,
        ours.map((run) => run[key]),
        bare.map((run) => run[key]),
      ),
      metric,
    );
  }
}

/**
 * Uses Bash's `time`, because Node does not report a child's CPU time. Node parses `NODE_EXTRA_CA_CERTS` at every start,
 * which would add the same time to both sides and so lower the ratio.
 */
async function time(project: Project, ...command: string[]): Promise<{ elapsedMs: number; cpuMs: number }> {
  const script = 'unset NODE_EXTRA_CA_CERTS; LC_ALL=C; TIMEFORMAT="%R %U %S"; { time "$@" >&3 2>&3; } 3>&2 2>&1';
  const output = await project.run("bash", "-c", script, "bash", ...command);
  const [elapsed = NaN, user = NaN, system = NaN] = output.split(" ").map((seconds) => Number(seconds) * 1000);
  return { elapsedMs: elapsed, cpuMs: user + system };
}
