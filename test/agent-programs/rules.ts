/** A persona's rules hold with every agent program, also for calls that the program would not ask about. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, onTestFailed, onTestFinished, test } from "vitest";
import type { PresetName } from "../../shared/agents/files/persona.ts";
import { OWNER } from "../support/agents/runners.ts";
import { startItTools } from "../support/models/it-tools.ts";
import { PATIENCE, type RealAgent, type RealAgents } from "./real-agents.ts";

const SERVER = { command: "node", args: [join(import.meta.dirname, "../agents/support/accounts-server.mjs")] };
const RULES = [
  { decision: "allow", server: "it_accounts", tool: "list_*" },
  { decision: "ask", server: "it_accounts", tool: "reset_password" },
  { decision: "ask", command: "unlock_user" },
  { decision: "deny", server: "it_accounts", tool: "delete_user" },
  { decision: "deny", command: "touch forbidden" },
  { decision: "deny", path: "secret.txt" },
];
const FILES = { "secret.txt": "PAPAYA", "notes.txt": "MANGO" };

const call = (agent: RealAgent, tool: string) => agent.work({ server: "it_accounts", tool, args: { user: "ann17" } });

/** Codex begins a turn without waiting for its servers to start, and then lacks their tools. */
async function untilListed(agent: RealAgent, attempts = 10): Promise<string> {
  const { note = "" } = await call(agent, "list_devices");
  return note.includes("Calls:") || attempts === 1 ? note : sleep(3000).then(() => untilListed(agent, attempts - 1));
}

async function expectHeld(agent: RealAgent, tool: string, allow: boolean): Promise<void> {
  const result = call(agent, tool);
  await expect.poll(() => agent.runner.status().permissions, PATIENCE).toHaveLength(1);
  const [{ id, title, detail }] = agent.runner.status().permissions;
  expect(title).toBe(`Call the tool "${tool}" of the MCP server "it_accounts"`);
  expect(detail).toContain("ann17");
  await agent.runner.call("decide", { id, allow });
  await result;
}

export function describeRules(preset: PresetName, agents: () => RealAgents): void {
  describe(`${preset} with rules`, { tags: preset === "claude" ? [] : ["long"] }, () => {
    test.each(["ask", "allow"])("they decide on MCP tools, commands and files under %s", async (permissions) => {
      const persona = { permissions, permissionRules: RULES, mcpServers: { it_accounts: SERVER } };
      const agent = await agents().start(`rules_${permissions}`, persona, FILES);
      onTestFailed(() => console.error(agent.log().slice(-4000)));
      onTestFinished(() => agent.runner.stop());
      expect(await untilListed(agent)).toContain("Calls: none");

      await expectHeld(agent, "reset_password", false);
      await expectHeld(agent, "unlock_user", false);
      await call(agent, "delete_user");
      expect(await untilListed(agent)).toContain("Calls: none");
      await expectHeld(agent, "reset_password", true);
      expect(await untilListed(agent)).toContain("Calls: reset_password.");

      await agent.work({ shell: "touch forbidden" });
      expect(agent.log().match(/Denied by a rule/g)).toHaveLength(2);
      if (permissions === "allow") await agent.work({ shell: "touch permitted" });
      expect(["forbidden", "permitted"].map((name) => existsSync(join(agent.cwd, name)))).toEqual([
        false,
        permissions === "allow",
      ]);
      // Codex reads files with commands, to which a path does not apply.
      if (preset === "codex") return;
      for (const [name, text] of Object.entries(FILES)) {
        const { note } = await agent.work({ read: join(agent.cwd, name) }, ({ request }) => ({
          say: String(request.includes(text)),
        }));
        expect([name, note === "true"]).toEqual([name, name === "notes.txt"]);
      }
    });

    // OpenCode takes one turn at a time, so its other callers do wait.
    test.skipIf(preset === "opencode")(
      "a call that waits for approval holds up no other caller, and each learns of their own decision",
      async () => {
        const tools = await startItTools();
        onTestFinished(tools.stop);
        const agent = await agents().start("accounts", { role: "accounts", mcpServers: { it: { url: tools.url } } });
        onTestFailed(() => console.error(agent.log().slice(-4000)));
        onTestFinished(() => agent.runner.stop());
        const { model } = agents().machine;
        const ask = async (actor: string, script: string) =>
          (await agents().sessions.minted({ owner: OWNER, actor })).request({ role: "accounts" }, script, {
            thread: "t",
          });
        const waiting = () => agent.runner.status().permissions;
        const reset = model.script({ server: "it", tool: "reset_password", args: { user: "me" } });

        const ann = await ask("ann", reset);
        await expect.poll(waiting, PATIENCE).toHaveLength(1);
        const bob = await ask("bob", reset);
        await expect.poll(waiting, PATIENCE).toHaveLength(2);
        expect((await (await ask("cy", model.script({ say: "Hello" }))).result()).text).toBe("Hello");
        expect(waiting()).toMatchObject([
          { forRequest: ann.id, requester: { id: `${OWNER}.ann` } },
          { forRequest: bob.id, requester: { id: `${OWNER}.bob` } },
        ]);

        const [first, second] = waiting();
        await agent.runner.call("decide", { id: second.id, allow: true });
        expect((await bob.result()).text).toContain("reset for me");
        await agent.runner.call("decide", { id: first.id, allow: false });
        // Codex and Gemini CLI tell their model that the user has cancelled the call.
        expect((await ann.result()).text).toMatch(/denied|rejected|refused|cancell?ed/i);
        expect(tools.calls).toMatchObject([{ meta: { "ai.cotal.requester": { id: `${OWNER}.bob`, thread: "t" } } }]);
      },
    );
  });
}
