/** The console's procedures for managed agents, and for the other peers that are online. */
import { z } from "zod";
import { agentsOf } from "../../../shared/sdk/agents/index.ts";
import { peerLabel } from "../../../shared/sdk/index.ts";
import {
  ControlArgs,
  InspectArgs,
  LogsAnswer,
  LogsArgs,
  PsArgs,
  SpawnArgs,
} from "../../../shared/agents/contract/manager-shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { procedure } from "./procedure.ts";
import { knownNames } from "../../../shared/messaging/client/presence/people.ts";

export const AGENTS = {
  peers: procedure(z.object({}), async ({ session }) =>
    (await session.roster())
      .filter(({ live, kind }) => live && kind === "agent")
      .map(({ id, name, status, role, activity, condition }) => ({
        id,
        label: peerLabel({ id, name }, session.me.principal.owner, knownNames(session)),
        status,
        role,
        activity: condition?.code === "approval" ? "Waiting for approval" : activity,
      })),
  ),
  agents: procedure(PsArgs, ({ session }, filter) => agentsOf(session).list(filter)),
  agent: procedure(InspectArgs, ({ session }, { agent }) => agentsOf(session).get(agent)),
  personas: procedure(z.object({}), ({ session }) => agentsOf(session).personas()),
  spawn: procedure(SpawnArgs, ({ session }, args) => agentsOf(session).spawn(args)),
  control: procedure(ControlArgs, ({ session }, { agent, action }) => agentsOf(session).control(agent, action)),
  despawn: procedure(InspectArgs, ({ session }, { agent }) => agentsOf(session).despawn(agent)),
  // Calls the manager directly, because the SDK's `agents.logs` cannot continue from a given sequence.
  transcript: procedure(LogsArgs, async ({ session }, args) =>
    LogsAnswer.parse((await session.call(EndpointName.Manager, "logs", args)).data),
  ),
};
