import { expect, test } from "vitest";
import { agentFindings } from "../../../cli/agents/doctor/own-agents.ts";

test.each([
  { detail: "stopped until its next turn or message", pid: undefined },
  { detail: "stopped until its next turn or message", pid: 17 },
  { detail: "stopped until its pools have work", pid: 17 },
])("doctor has no finding for an agent on standby: $detail, pid $pid", (agent) => {
  expect(agentFindings({ name: "helper", state: "idle", ...agent })).toEqual([]);
});

test("doctor warns of an idle agent with any other detail", () => {
  const agent = { name: "helper", state: "idle", pid: 17, detail: "it gave up its last message" };
  expect(agentFindings(agent)).toMatchObject([{ level: "warning" }]);
});
