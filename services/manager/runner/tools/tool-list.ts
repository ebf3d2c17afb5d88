/**
 * Chooses a managed agent's tools. With `peers` in its persona, its model gets one tool for each peer, and only those others
 * that answering needs. That does not narrow the agent's credential.
 */
import { z } from "zod";
import { type Peer, peersOf } from "../../../../shared/agents/files/peers.ts";
import { hasSmallModel } from "../../../../shared/agents/files/persona.ts";
import { REQUEST_TOOL, RequestInput, ask, continueWith, runRequestTool } from "../../../../shared/mcp/request-tool.ts";
import { TOOLS } from "../../../../shared/mcp/server.ts";
import { type Tool, defineTool } from "../../../../shared/mcp/tool.ts";
import type { RunnerContext } from "../context.ts";
import { filesToSend } from "./files.ts";
import type { ToolHost } from "./tool-host.ts";
import { forFinalText, turnTools } from "./turn-tools.ts";

const CONTINUE = "cotal_continue";
const Question = z.string().min(1);
const Files = z.array(z.string()).optional().describe("Paths of attached files to pass on");

/** `onChange` is called when a tool's `allowed` has changed. */
export function toolsOf({ launch, preset }: RunnerContext, host: Promise<ToolHost>, onChange: () => void): Tool[] {
  if (hasSmallModel(launch.persona)) return smallModelsTools(peersOf(launch.persona), host, onChange);
  const isTerminal = preset.driver === "terminal";
  const common = isTerminal ? TOOLS : TOOLS.map(forFinalText);
  const peers = peersOf(launch.persona);
  if (peers.length === 0)
    return [...common.map((tool) => (tool === REQUEST_TOOL ? requestTool(host) : tool)), ...turnTools(host)];
  // `cotal_send` is listed only if the persona may post.
  const answering = common.filter(({ name }) => name === "cotal_send" || (isTerminal && name === "cotal_dm"));
  return [...peers.map((peer) => peerTool(peer, host)), continueTool, ...answering, ...turnTools(host, CONTINUE)];
}

/** A small model calls the wrong tool if the names have a longer common prefix, or if it has any further tool to choose from. */
function smallModelsTools(peers: readonly Peer[], host: Promise<ToolHost>, onChange: () => void): Tool[] {
  let hasAsked = false;
  const toolOf = (peer: Peer): Tool => {
    const full = peerTool(peer, host);
    return defineTool({
      name: `ask_${peer.name}`,
      description: peer.description || full.description,
      input: z.object({ question: Question }),
      run: (args, context) => {
        hasAsked = true;
        onChange();
        return full.run(args, context);
      },
    });
  };
  return [...peers.map(toolOf), { ...continueTool, allowed: () => hasAsked }];
}

const requestTool = (host: Promise<ToolHost>): Tool =>
  defineTool({
    ...REQUEST_TOOL,
    input: RequestInput.extend({ files: Files }),
    run: async ({ files, ...args }, context) => runRequestTool(args, context, filesToSend(await host, files)),
  });

const peerTool = ({ kind, name, description, tool }: Peer, host: Promise<ToolHost>): Tool =>
  defineTool({
    name: tool,
    description: description === "" ? `Ask ${name}.` : `Ask ${name}: ${description}`,
    input: z.object({ question: Question, files: Files }),
    run: async ({ question, files }, context) => {
      const to = kind === "role" ? { role: name } : { agent: await context.resolveRecipient(name) };
      return ask(context, to, question, { files: filesToSend(await host, files) }, { tool: CONTINUE });
    },
  });

const continueTool: Tool = defineTool({
  name: CONTINUE,
  description: "Use it only if a result says so.",
  input: z.object({ id: z.string(), offset: z.number().optional(), cancel: z.boolean().optional() }),
  run: ({ id, ...step }, context) =>
    continueWith(context.session.requests.get(id), context, { ...step, tool: CONTINUE }),
});
