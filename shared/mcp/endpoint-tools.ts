/** MCP tools that list endpoints, describe their commands and call them. */
import { z } from "zod";
import type { CallTarget } from "../endpoints/client/call-target.ts";
import type { Session } from "../sdk/session/types.ts";
import { badRequest } from "../core/contract/errors.ts";
import { dotForm } from "../core/contract/principals.ts";
import type { SchemaClosure } from "../endpoints/contract/schema/closure.ts";
import { AuthzMode } from "../endpoints/contract/wire/grammar.ts";
import { formatList, formatObject } from "./format.ts";
import { awaitGoal, continueGoal, submitIfAction } from "./goal-calls.ts";
import { JsonText, parseJsonText } from "./json-argument.ts";
import { NO_ARGUMENTS, type Tool, defineTool, withoutAtSign } from "./tool.ts";

export const ENDPOINT_TOOLS: readonly Tool[] = [
  defineTool({
    name: "cotal_endpoints",
    description: "List endpoints (services with typed commands).",
    input: NO_ARGUMENTS,
    readOnly: true,
    run: async (_, { session }) => {
      const instances = await session.endpoints.endpoints();
      const names = [...new Set(instances.map(({ endpoint }) => endpoint))].toSorted();
      return formatList(
        names.map((endpoint) => ({ endpoint })),
        "No endpoints are registered.",
      );
    },
  }),
  defineTool({
    name: "cotal_describe",
    description: "List an endpoint's commands, or show one command's schemas.",
    input: z.object({ endpoint: z.string(), command: z.string().optional() }),
    readOnly: true,
    run: async ({ endpoint, command = "" }, { session }) => {
      if (command !== "") {
        const { input, output } = await session.endpoints.resolve(endpoint, command);
        return formatObject({ input: schemasOf(input), output: schemasOf(output) });
      }
      const { commands } = (await session.endpoints.describe(endpoint)).descriptor;
      const rows = commands.map(({ name, effect, modes, capability }) => ({
        command: name,
        effect,
        targets: modes,
        capability,
      }));
      return formatList(rows, "You may not call any command of this endpoint.");
    },
  }),
  defineTool({
    name: "cotal_invoke",
    description: "Call an endpoint's command. If an error's outcome is unknown, the command may have run.",
    input: z.object({
      endpoint: z.string(),
      command: z.string(),
      args: JsonText.optional().describe("JSON text"),
      target: z.string().optional().describe('For a command with targets: "self" or a peer'),
      goal: z.string().optional().describe("Id of an unfinished goal"),
    }),
    run: async ({ endpoint, command, args = "", target = "", goal = "" }, { session, signal }) => {
      const input = parseArguments(args);
      // With a goal, `command` selects whether to cancel it, resume it or only wait for it.
      if (goal !== "") return continueGoal(session.goals.open(endpoint, goal), command, input, signal);
      const options = target === "" ? {} : { target: await resolveCallTarget(session, endpoint, command, target) };
      const submitted = await submitIfAction(session, endpoint, command, input, options);
      if (submitted !== undefined) return awaitGoal(submitted, signal);
      const { data } = await session.endpoints.call(endpoint, command, input, { ...options, signal });
      return formatObject({ result: data ?? null });
    },
  }),
];

function schemasOf({ root, members }: SchemaClosure): unknown {
  const references = [...members].filter(([digest]) => digest !== root.digest);
  if (references.length === 0) return root.value;
  return { schema: root.value, refersTo: Object.fromEntries(references.map(([digest, { value }]) => [digest, value])) };
}

function parseArguments(text: string): unknown {
  return text === "" ? undefined : parseJsonText(text, "args", "see the command's input schema with cotal_describe");
}

/** The modes in which a capability lets a caller name another actor, widest first. */
const PEER_MODES = [AuthzMode.Owner, AuthzMode.Ledger, AuthzMode.Child] as const;

async function resolveCallTarget(
  session: Session,
  endpoint: string,
  command: string,
  target: string,
): Promise<CallTarget> {
  if (target === AuthzMode.Self) return { mode: AuthzMode.Self };
  const peer = await session.resolve(withoutAtSign(target));
  const lifecycleUid = (await session.roster()).find(({ id }) => id === dotForm(peer))?.lifecycleUid;
  if (lifecycleUid === undefined) throw badRequest("the target is not online", "choose a peer from cotal_roster");
  const { modes = [] } = (await session.endpoints.resolve(endpoint, command)).command;
  const mode = PEER_MODES.find((one) => modes.includes(one)) ?? AuthzMode.Owner;
  return { mode, owner: peer.owner, actor: peer.actor, lifecycleUid };
}
