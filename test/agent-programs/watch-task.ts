/** A user watches a real coder on a terminal, and sends it a message while one of its commands runs. */
import { globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { startTerminal } from "../support/programs/terminal.ts";
import { worktreesOf } from "../support/changes/repository.ts";
import { until } from "../support/until.ts";
import { messageStep } from "./coding-model.ts";
import type { OfflineMachine } from "./offline-machine.ts";

const MESSAGE = "Name it PAPAYA";

export async function watchTask(machine: OfflineMachine, cotal: readonly string[], coder: string) {
  const cwd = machine.repository("notes");
  const [enter, ...flags] = machine.enter;
  const run = (...words: string[]) =>
    execa(enter, [...flags, ...cotal, ...words], { cwd, env: machine.env, extendEnv: false, reject: false });
  /** For each request after the command, whether it has the message. */
  const laterRequests: boolean[] = [];
  const script = machine.model.script(
    (seen) => messageStep(seen, "Add a note") ?? { shell: "echo hi > note.md; until [ -e ~/go ]; do sleep 0.1; done" },
    (seen) => {
      laterRequests.push(seen.request.includes(MESSAGE));
      return { say: "I added the note." };
    },
  );
  const options = ["--coder", coder, "--reviewer", "scripted", "--permissions", "allow", "--check", "true"];
  const command = [...machine.enter, ...cotal, "do", `Add a note ${script}`, ...options];
  const terminal = startTerminal(command, { cwd, env: machine.env, cols: 80 });
  try {
    await terminal.next("echo hi > note.md");
    // Claude Code drops a tool call that has not started when a message arrives.
    await until("the command runs", () => globSync(join(worktreesOf(cwd, machine.home), "*/note.md")).length > 0);
    terminal.type("m");
    await terminal.next("Message for the coder");
    terminal.type(`${MESSAGE}\r`);
    await terminal.next("Your message is");
    await terminal.next("leave it running");
    const whileWorking = (await terminal.rows()).join("\n");
    writeFileSync(join(machine.home, "go"), "");
    await terminal.next("[l] later: ");
    const atQuestion = (await terminal.rows()).join("\n");
    const { stdout } = await run("run", "show", /Started run (\w+)/.exec(atQuestion)[1], "--json");
    const steps = stdout.split("\n").map((line) => JSON.parse(line));
    return {
      whileWorking,
      atQuestion,
      isInNextRequest: laterRequests[0],
      turns: steps.filter(({ type }) => type === "turn").length,
      isInReview: steps.find(({ name }) => name === "review").input.prompt.includes(MESSAGE),
    };
  } finally {
    terminal.kill();
    await run("down");
  }
}
