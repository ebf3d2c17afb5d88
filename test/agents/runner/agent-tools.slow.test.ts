/** A managed agent's tools for starting other agents, called on its MCP socket as its model would. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type CallTool, toolCaller } from "../../../services/manager/runner/scripted/json-rpc.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";

test("only an agent with the capability spawn can list personas, spawn and despawn", async () => {
  const space = await startManagedSpace();
  onTestFinished(space.stop);
  const toolsOf = async (persona: string, ...fields: string[]): Promise<CallTool> => {
    const file = join(space.workspace, persona);
    const command = JSON.stringify(["sh", "-c", `printf %s "$COTAL_MCP_SOCKET" > ${persona}; exec cat`]);
    space.writePersona(persona, "agent: terminal", `command: ${command}`, ...fields);
    await space.agents.spawn({ persona });
    await expect.poll(() => readFileSync(file, "utf8")).toContain("mcp.sock");
    return toolCaller(readFileSync(file, "utf8"));
  };
  const [lead, plain] = await Promise.all([toolsOf("lead", "capabilities: [spawn]"), toolsOf("plain")]);

  await expect(plain("cotal_spawn", { persona: "helper" })).rejects.toThrow("cotal_spawn");
  expect((await lead("cotal_personas", {})).text).toContain('"persona":"helper"');
  expect(JSON.parse((await lead("cotal_spawn", { persona: "helper", name: "child" })).text)).toMatchObject({
    name: "child",
  });
  expect((await space.agents.get("child")).spawnedBy).toMatch(/\.lead$/);
  expect(await lead("cotal_despawn", { name: "child", reason: "finished" })).toMatchObject({ ok: true });
  expect((await space.agents.get("child")).ended).toMatchObject({ reason: "finished" });
});
