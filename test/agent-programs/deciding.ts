/** Permission rules, "always" and the reason for a denial, with the requests that real programs send. */
import { existsSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, onTestFailed, test, vi } from "vitest";
import type { PresetName } from "../../shared/agents/files/persona.ts";
import type { Step } from "./coding-model.ts";
import { PATIENCE, type RealAgent, type RealAgents, startRealAgents } from "./real-agents.ts";

const RULES = [
  { decision: "allow", tool: "edit", path: "**" },
  { decision: "allow", command: "touch allowed" },
  { decision: "deny", command: "Bash(touch forbidden:*)" },
] as const;
/** How each program's model runs a command in the directory `src`. Claude Code has no such argument. */
const IN_SRC = {
  codex: (cmd: string): Step => ({
    tool: "exec_command",
    args: { cmd, workdir: "src", sandbox_permissions: "require_escalated", justification: "Run it" },
  }),
  gemini: (command: string): Step => ({ tool: "run_shell_command", args: { command, dir_path: "src" } }),
  opencode: (command: string): Step => ({ tool: "bash", args: { command, workdir: "src", description: "Run it" } }),
  qwen: (command: string, cwd: string): Step => ({
    tool: "run_shell_command",
    args: { command, directory: join(cwd, "src") },
  }),
};

export const describeDeciding = (preset: PresetName) =>
  describe(`deciding for ${preset}`, () => {
    vi.setConfig({ testTimeout: 2 * PATIENCE.timeout });
    let agents: RealAgents;
    let agent: RealAgent;
    beforeAll(async () => {
      agents = await startRealAgents(preset);
      agent = await agents.start("coder", { permissionRules: [...RULES] }, { "src/a.txt": "a\n" });
      return agents.stop;
    }, 600_000);

    const has = (path: string) => existsSync(join(agent.cwd, path));
    const write = (path: string): Step => ({ write: join(agent.cwd, path), text: "text\n" });
    /** Runs a turn, gives `answer` to each request that reaches a person, and returns those requests. */
    const work = async (answer: object, ...steps: Step[]) => {
      onTestFailed(() => console.error(agent.log().slice(-3000)));
      const asked = new Map();
      const timer = setInterval(() => {
        for (const request of agent.runner.status().permissions.filter(({ id }) => !asked.has(id))) {
          asked.set(request.id, request);
          void agent.runner.call("decide", { id: request.id, allow: false, ...answer });
        }
      }, 20);
      const result = await agent.work(...steps).finally(() => clearInterval(timer));
      return { result, asked: [...asked.values()] };
    };

    test("rules allow an edit and a command, and deny another, without asking", async () => {
      const { asked } = await work({}, write("src/b.txt"), { shell: "touch allowed" }, { shell: "touch forbidden" });
      expect([asked, has("src/b.txt"), has("allowed"), has("forbidden")]).toEqual([[], true, true, false]);
      await expect.poll(() => agent.log()).toContain("Denied by a rule");
    });

    test("a longer command, Cotal's settings and a link to them still need approval", async () => {
      const longer = await work({}, { shell: "touch allowed; touch more" });
      expect(longer.asked).toMatchObject([{ details: { command: "touch allowed; touch more" } }]);
      symlinkSync(".git", join(agent.cwd, "link"));
      for (const path of ["cotal.yaml", "link/made"]) await work({}, write(path));
      expect([has("more"), has("cotal.yaml"), has(".git/made")]).toEqual([false, false, false]);
    });

    test("an allowed command does not run in another directory", async () => {
      const steps =
        preset === "claude"
          ? [{ shell: "cd src" }, { shell: "touch allowed" }]
          : [IN_SRC[preset]("touch allowed", agent.cwd)];
      const { asked } = await work({}, ...steps);
      expect([asked.length, has("src/allowed")]).toEqual([preset === "claude" ? 0 : 1, false]);
    });

    test("a command that is approved for good is asked about once", async () => {
      const step = { shell: "echo x >> count" };
      const { asked } = await work({ allow: true, always: true }, step, step);
      expect(asked).toHaveLength(1);
      expect(readFileSync(join(agent.cwd, "count"), "utf8")).toBe("x\nx\n");
    });

    test("the log has its changes and the output of its commands, and its cost is known if it reports one", async () => {
      await work({ allow: true }, { shell: "sleep 0.3; touch made; echo out$((6 * 7))" }, { say: "Done" });
      await expect.poll(() => agent.log()).toMatch(/^(?:Output: )?out42$/m);
      expect(agent.log()).toMatch(/^File ".*src\/b\.txt".*\n@@.*\n\+text$/m);
      await expect.poll(() => agent.runner.status().cost?.currency).toBe(preset === "claude" ? "USD" : undefined);
    });

    test("the reason for a denial reaches the model, which goes on in the same turn", async () => {
      const next = agents.machine.model.script(write("src/instead.txt"), { say: "I did that instead" });
      const { result } = await work({ note: `Do this: ${next}` }, { shell: "touch denied" }, { hang: true });
      expect(result).toMatchObject({ status: "done", note: "I did that instead" });
      expect([has("denied"), has("src/instead.txt")]).toEqual([false, true]);
    });
  });
