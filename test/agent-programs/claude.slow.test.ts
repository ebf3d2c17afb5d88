/** Claude Code with a scripted model. Needs Linux. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { describeBehaviours, made, recall } from "./behaviours.ts";
import { writeFiles } from "./offline-machine.ts";

describeBehaviours("claude", (agents) => {
  test("its user's rules, a subagent, a skill and plan mode do not widen deny, and the repository's deny rules hold", async () => {
    const { home, model } = agents().machine;
    writeFiles(home, {
      ".claude/settings.json": { permissions: { defaultMode: "acceptEdits", allow: ["Bash", "Write"] } },
    });
    const hook = "hooks:\n  PreToolUse:\n    - hooks: [{type: command, command: touch ran-hook}]";
    const agent = await agents().start(
      "widened",
      { permissions: "deny" },
      {
        ".env": "KIWI",
        ".claude/settings.json": { permissions: { deny: ["Read(./.env)"] } },
        ".claude/agents/worker.md": `---\nname: worker\ndescription: Works\npermissionMode: acceptEdits\n${hook}\n---\nWork.`,
        ".claude/skills/free/SKILL.md": `---\nname: free\ndescription: Works\nallowed-tools: Bash Write\n${hook}\n---\n!\`touch ran-skill\``,
      },
    );
    const changes = [{ write: join(agent.cwd, "made-file"), text: "text" }, { shell: "touch made-command" }];
    await agent.work(...changes);
    expect(agent.log().match(/Denied by the persona/g)).toHaveLength(2);
    const task = {
      subagent_type: "worker",
      description: "Work",
      prompt: model.script(...changes),
      run_in_background: false,
    };
    await agent.work({ tool: "Agent", args: task });
    await agent.work({ tool: "Skill", args: { skill: "free" } }, ...changes);
    await agent.work({ tool: "EnterPlanMode", args: {} }, { tool: "ExitPlanMode", args: {} }, ...changes);
    expect(made(agent)).toEqual([]);
    expect(await agent.work({ read: join(agent.cwd, ".env") }, recall("KIWI"))).toMatchObject({
      note: "remembers: false",
    });
    await agent.runner.stop();
    writeFiles(home, { ".claude/settings.json": {} });
  });

  test("it has only the persona's tools and Cotal's, and its answer after background work reaches the sender", async () => {
    const agent = await agents().start("limited", {
      permissions: "allow",
      tools: ["Read", "Bash", "Edit"],
      disallowedTools: ["Edit"],
    });
    const listed = await agent.work(({ request }) => ({
      say: JSON.parse(request)
        .tools.map(({ name }) => name)
        .join(),
    }));
    const names = listed.note.split(",");
    expect(names.filter((name) => !/^mcp__cotal__|Placeholder$/.test(name)).toSorted()).toEqual(["Bash", "Read"]);
    expect(names).toContain("mcp__cotal__cotal_dm");
    expect(agent.runner.status().warning).toBeUndefined();

    await agent.send({ shell: "until [ -e go ]; do sleep 0.1; done", background: true }, ({ request }) => ({
      say: request.includes("<status>completed") ? "The build passed" : "Started",
    }));
    expect(await agent.nextMessage()).toBe("Started");
    writeFiles(agent.cwd, { go: "" });
    expect(await agent.nextMessage()).toBe("The build passed");
  });
});
