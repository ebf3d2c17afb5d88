/** Agent programs that a user starts, set up from what `cotal mcp config` prints, in a space on an offline machine. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { expect, onTestFinished } from "vitest";
import { OPTIONAL_DAEMONS } from "../../shared/identity/keys/daemons.ts";
import { processesUsing } from "../support/programs/cli.ts";
import { programFile } from "../support/programs/programs.ts";
import type { Script } from "./coding-model.ts";
import { installAgents } from "./install.ts";
import { startOfflineMachine, writeFiles } from "./offline-machine.ts";
import { PATIENCE } from "./real-agents.ts";

export type HookMachine = Awaited<ReturnType<typeof startHookMachine>>;

const NOTICE = "Unread in Cotal: 1 direct message.";
export const noticesIn = (request: string): number => request.split(NOTICE).length - 1;

/** Reads the inbox once the model has had this many notices, and answers in upper case. */
export const answerAfter = (notices: number): Script => [
  ({ request }) => (noticesIn(request) < notices ? { say: "Nothing to do." } : { tool: "cotal_inbox", args: {} }),
  ({ results }) => {
    const { from, id, text } = JSON.parse(/\{"kind":"dm".*?\}/.exec(results[0].replaceAll('\\"', '"'))[0]);
    return { tool: "cotal_dm", args: { to: from, replyTo: id, text: text.toUpperCase() } };
  },
  { say: "Answered." },
];

export async function startHookMachine() {
  const modules = await installAgents();
  const claude = join(modules, "@anthropic-ai", `claude-agent-sdk-linux-${process.arch}`);
  const machine = await startOfflineMachine(claude, join(modules, ".bin"));
  const [enter, ...prefix] = machine.enter;
  const run = (command: string[], options = {}) =>
    execa(enter, [...prefix, ...command], {
      cwd: machine.home,
      env: machine.env,
      extendEnv: false,
      stdin: "ignore",
      ...options,
    });
  const cotal = async (...args: string[]) =>
    JSON.parse((await run([process.execPath, programFile("cli/main"), ...args, "--json"])).stdout.split("\n")[0]);
  await cotal("up", "--detach", `--without=${OPTIONAL_DAEMONS.join(",")}`);

  /** Returns a project in which `client` acts as `name`. */
  const setUp = async (client: string, name: string) => {
    const cwd = machine.repository(name);
    for (const flags of [[], ["--hooks"]]) {
      const { file, config } = await cotal("mcp", "config", client, "--as", name, ...flags);
      const [directory, path] = file.startsWith("~/") ? [machine.home, file.slice(2)] : [cwd, file];
      const before = existsSync(join(directory, path)) ? readFileSync(join(directory, path), "utf8") : undefined;
      const merged = path.endsWith(".toml")
        ? `${before}\n${config}\ndefault_tools_approval_mode = "approve"\n`
        : { ...JSON.parse(before ?? "{}"), ...JSON.parse(config) };
      writeFiles(directory, { [path]: merged });
    }
    await cotal("whoami", "--as", name);
    const processes = () => processesUsing(machine.home).filter((line) => line.includes(`--as ${name} `));
    return {
      cwd,
      start: (command: string[], options = {}) => {
        const child = run(command, { cwd, ...options });
        onTestFinished(() => void child.kill("SIGKILL"));
        return child;
      },
      waiters: () => processes().filter((line) => line.includes("--wait")),
      send: () => cotal("dm", name, "are you there?"),
      expectAnswer: async (sent) =>
        expect(await cotal("tail", "--dm", "--count", "1", "--timeout", "80")).toMatchObject({
          from: { id: sent.to },
          replyTo: sent.id,
          parts: [{ text: "ARE YOU THERE?" }],
        }),
      expectNoProcess: () => expect.poll(processes, PATIENCE).toEqual([]),
    };
  };
  return {
    ...machine,
    setUp,
    stop: async () => {
      await cotal("down");
      machine.remove();
    },
  };
}

/** The model ignores the notice that comes with the prompt, and acts on the one that continues its turn. */
export async function expectAnswerInOneRun(machine: HookMachine, client: string, command: string[]): Promise<void> {
  const agent = await machine.setUp(client, client);
  const sent = await agent.send();
  const { stdout } = await agent.start([...command, machine.model.script(...answerAfter(2))]);
  expect(stdout).toContain("Answered.");
  await agent.expectAnswer(sent);
  await agent.expectNoProcess();
}
