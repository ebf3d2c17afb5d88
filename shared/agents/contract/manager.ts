/**
 * Contract of the `manager` endpoint. The manager that receives a request forwards it to other managers as needed,
 * with the command `peer`. `shared/grants` defines who may call.
 */
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import * as shape from "./manager-shapes.ts";

// An `ephemeral` command is plain request-reply. A `journal` command is stored before it runs.
const read = { class: "ephemeral", effect: "read" } as const;
const write = { class: "ephemeral", effect: "write" } as const;
const journal = {
  class: "journal",
  effect: "write",
  admissionCeiling: { maxBytes: 200_000, maxDepth: 8, maxItems: 1000 },
} as const;
const untilReady = { readinessDeadlineMs: shape.SPAWN_READINESS_MS };

export const MANAGER_CLUSTER = defineCluster({
  urn: "ai.cotal.manager.v1",
  revision: 1,
  commands: [
    { name: "spawn", ...journal, action: untilReady, input: shape.SpawnArgs, output: shape.AgentInfo },
    { name: "turn", ...journal, action: {}, input: shape.TurnArgs, output: shape.TurnResult },
    { name: "ask", ...journal, action: {}, input: shape.AskArgs, output: shape.AskResult },
    { name: "ps", ...read, input: shape.PsArgs, output: shape.PsAnswer },
    { name: "inspect", ...read, input: shape.InspectArgs, output: shape.AgentInfo },
    { name: "logs", ...read, input: shape.LogsArgs, output: shape.LogsAnswer },
    { name: "control", ...write, input: shape.ControlArgs, output: shape.AgentInfo },
    { name: "membership", ...write, input: shape.MembershipArgs, output: shape.AgentInfo },
    { name: "despawn", ...write, input: shape.DespawnArgs, output: shape.AgentInfo },
    { name: "personas", ...read, input: shape.PersonasArgs, output: shape.PersonasAnswer },
    { name: "persona-set", ...write, input: shape.PersonaSetArgs, output: shape.PersonaSetAnswer },
    { name: "status", ...read, input: shape.NoArgs, output: shape.StatusAnswer },
    { name: "models", ...read, input: shape.NoArgs, output: shape.ModelsAnswer },
    { name: "resolve-cwd", ...read, input: shape.CwdShape, output: shape.CwdShape },
    { name: "peer", ...write, input: shape.PeerArgs, output: shape.PeerAnswer },
  ],
});

export const CUSTOM_SPAWN_CLUSTER = defineCluster({
  urn: "ai.cotal.custom-spawn.v1",
  revision: 1,
  commands: [
    { name: "spawn-custom", ...journal, action: untilReady, input: shape.CustomSpawnArgs, output: shape.AgentInfo },
  ],
});
