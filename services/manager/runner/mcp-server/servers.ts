/**
 * The MCP servers of a persona. Agent programs put a server's settings in process arguments and in their own logs, so
 * they are told only to run `main.ts`, which fetches the settings from the runner, and has it decide on each tool call.
 */
import { templatesOf } from "../../../../shared/agents/files/mcp-servers.ts";
import type { Socket } from "node:net";
import type { ToolCallUpdate } from "@agentclientprotocol/sdk";
import { z } from "zod";
import { splitLines } from "../../../../shared/core/async/split-lines.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { quoteLargeIntegers } from "../../../../shared/core/contract/large-numbers.ts";
import type { Decision } from "../drivers/driver.ts";
import { asMcpCall } from "../permissions/tool-call.ts";
import { type CallOrigin, withOrigin } from "./call-meta.ts";
import { holdCalls } from "./hold-calls.ts";
import type { CallVerdict, ServerProgram, ServerQuestion } from "./protocol.ts";
import type { RunnerContext } from "../context.ts";
import { nodeProgram } from "../../../../shared/core/node-program.ts";
import type { AgentCommand, Launch } from "../control/protocol.ts";
import { listen } from "../control/socket.ts";
import { agentSocketPath } from "../files.ts";
import { runnerProgram } from "../../../../shared/agents/programs/manager-programs.ts";
import { resolveServers } from "../../../../shared/agents/programs/find.ts";

export function serverCommands(
  dir: string,
  launch: Launch,
  env: NodeJS.ProcessEnv,
): NonNullable<AgentCommand["servers"]> {
  return Object.entries(resolveServers(launch.persona, env)).map(([name, settings]) => ({
    name,
    settings,
    command: nodeProgram(),
    args: [runnerProgram("mcp-server/main", launch.build), agentSocketPath(dir, launch, "env"), name],
  }));
}

/** Lists the values that must stay out of the agent's log: those from the manager, and those with a secret's name. */
export function serverSecrets({ launch, command }: Pick<RunnerContext, "launch" | "command">, names: RegExp): string[] {
  return (command.servers ?? []).flatMap(({ name, settings }) => {
    const written = templatesOf(launch.persona.mcpServers?.[name] ?? settings);
    const secrets = Object.entries(templatesOf(settings)).filter(
      ([key, value]) => "url" in settings || names.test(key) || value !== written[key],
    );
    // A value such as `Bearer TOKEN` can appear without its first word.
    return secrets.flatMap(([, value]) => [value, value.split(" ").at(-1) ?? ""]);
  });
}

/** Decides on a call that is on its way to a server, and says whom it is for. `thread` is what the program's server was told. */
export type PermitCall = (
  call: ToolCallUpdate,
  thread: string | undefined,
  withdrawal: AbortSignal,
) => Promise<Decision & CallOrigin>;

const Question = z.object({
  server: z.string(),
  thread: z.string().optional(),
  call: z.string().optional(),
  isRelay: z.boolean().optional(),
}) satisfies z.ZodType<ServerQuestion>;
const ToolCall = z.object({ params: z.object({ name: z.string(), arguments: z.unknown().optional() }) });

/** Call in the runner before it starts the program. Tool calls wait for `permitting`. */
export async function serveServers(context: RunnerContext, permitting: Promise<PermitCall>): Promise<void> {
  const { dir, launch, command } = context;
  const { servers = [] } = command;
  if (servers.length === 0) return;
  const serve = async (socket: Socket): Promise<void> => {
    const closed = new AbortController();
    socket.on("close", () => closed.abort());
    const lines = splitLines(socket);
    const first = await lines.next();
    const question = Question.parse(parseJson(first.done === true ? "" : first.value));
    const settings = servers.find(({ name }) => name === question.server)?.settings;
    const decideCall = async (call: string, withdrawal: AbortSignal): Promise<CallVerdict> =>
      decide(await permitting, question, call, withdrawal);
    if (question.isRelay === true && settings !== undefined && "url" in settings) {
      const toProgram = (line: string): void => void socket.write(`${line}\n`);
      const relay = await (await import("./http-relay.ts")).openHttpRelay(settings, toProgram);
      return holdCalls(lines, { decide: decideCall, toServer: relay.send, toProgram }).finally(relay.close);
    }
    // Reading on shows when the question is withdrawn.
    lines.next().catch(() => undefined);
    const program: ServerProgram | undefined = settings && "url" in settings ? {} : settings;
    socket.end(
      JSON.stringify(question.call === undefined ? program : await decideCall(question.call, closed.signal)) ?? "",
    );
  };
  await listen(agentSocketPath(dir, launch, "env"), launch.user, (socket) => {
    serve(socket).catch(() => socket.destroy());
  });
}

async function decide(
  permit: PermitCall,
  { server, thread }: ServerQuestion,
  text: string,
  closed: AbortSignal,
): Promise<CallVerdict> {
  closed.throwIfAborted();
  // The approver must see the digits that the server will get.
  const { name: tool, arguments: rawInput } = ToolCall.parse(parseJson(quoteLargeIntegers(text))).params;
  const { allow, note, ...origin } = await permit(
    asMcpCall({ toolCallId: "", rawInput }, { server, tool }),
    thread,
    closed,
  );
  if (allow === true) return { allow, call: withOrigin(text, origin) };
  return { allow: false, refusal: `The call was denied${note === undefined ? "." : `: ${note.text}`}` };
}
