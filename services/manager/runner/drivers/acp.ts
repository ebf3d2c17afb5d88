/** Drives an agent over the Agent Client Protocol, on its standard input and output. */
import { createHash } from "node:crypto";
import { Readable, Writable } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  type ClientContext,
  type NewSessionRequest,
  PROTOCOL_VERSION,
  type RequestPermissionRequest,
  type RequestPermissionResponse,
  type SessionConfigOption,
  type ToolCallUpdate,
  client,
  ndJsonStream,
} from "@agentclientprotocol/sdk";
import { pause } from "../../../../shared/async/wait.ts";
import { ErrorCode, notExecuted } from "../../../../shared/protocol/base/errors.ts";
import type { RunnerContext } from "../context.ts";
import { PROGRAMS } from "../programs.ts";
import { baseInstructions } from "../turns/prompts.ts";
import type { Store } from "../turns/store.ts";
import { type TurnUpdates, collectUpdates } from "./acp-updates.ts";
import type { Child } from "./child.ts";
import type { Driver } from "./driver.ts";
import { explainError, tokensOf } from "./vendors.ts";
import { readHistory } from "../resume.ts";

/** Decides a permission request. Undefined means that the turn ended first. */
export type Permit = (toolCall: ToolCallUpdate) => Promise<boolean | undefined>;

const MAX_ERROR_LENGTH = 400;
/** A closed connection usually means that the program is exiting, and its exit gives the better error. */
const EXIT_WAIT_MS = 3000;

export async function openAcp(context: RunnerContext, child: Child, store: Store, permit: Permit): Promise<Driver> {
  const { transcript, preset, launch } = context;
  /** Undefined between turns, when updates only replay a reopened conversation. */
  let updates: TurnUpdates | undefined;
  const connection = client({ name: "cotal" })
    .onNotification("session/update", ({ params }) => updates?.add(params.update))
    .onRequest("session/request_permission", async ({ params }) =>
      selectOption(params, await permit(updates?.complete(params.toolCall) ?? params.toolCall)),
    )
    .connect(ndJsonStream(Writable.toWeb(child.stdin), Readable.toWeb(child.stdout) as ReadableStream<Uint8Array>));
  const { agent } = connection;
  const closed = connection.closed.then(async () => {
    await pause(EXIT_WAIT_MS, context.stopping);
    context.fail(notExecuted(ErrorCode.FailedPrecondition, `${launch.access.name} closed its ACP connection`));
  });
  const explain = async (error: unknown): Promise<ReturnType<typeof explainError>> => {
    if (connection.signal.aborted) await closed;
    const { message, outage } = explainError(error);
    return { message: transcript.clean(message.replace(/\s+/g, " "), MAX_ERROR_LENGTH), outage };
  };

  const sessionId = await openConversation(context, agent, store).catch(async (error: unknown) => {
    const { message, outage } = await explain(error);
    const next =
      outage === "auth"
        ? (PROGRAMS[context.command.preset]?.signIn ?? "list the variable with its API key in the persona's env")
        : undefined;
    throw notExecuted(ErrorCode.FailedPrecondition, `cannot start ${launch.access.name}: ${message}`, next);
  });
  // `passes` lists what the preset already gives to the program outside ACP.
  const standing = preset.passes?.includes("instructions") === true ? "" : `${baseInstructions(launch)}\n\n`;
  // An agent that continues another's work is also shown the end of that agent's transcript.
  const instructions = standing + readHistory(context.dir, launch.fresh);
  // Prompts start with the instructions until a turn completes. Storing this digest records that one has.
  const instructed = createHash("sha256")
    .update(sessionId + instructions)
    .digest("hex");

  return {
    prompt: async (body) => {
      const turn = (updates = collectUpdates(transcript));
      const text = store.state.instructed === instructed ? body : instructions + body;
      store.state.conversation = { preset: context.command.preset, sessionId };
      try {
        const response = await agent.request("session/prompt", { sessionId, prompt: [{ type: "text", text }] });
        // The SDK can deliver a response before the notifications that arrived with it.
        await nextTurn();
        const result = turn.finish();
        const tokens = tokensOf(response) ?? result.tokens;
        if (response.stopReason === "end_turn") store.state.instructed = instructed;
        const note = response.stopReason === "end_turn" ? "" : `\n[The agent stopped early: ${response.stopReason}]`;
        return { ended: "normally", text: (result.text + note).trim(), tokens };
      } catch (error) {
        return { ended: "with-error", tokens: turn.finish().tokens, ...(await explain(error)) };
      } finally {
        updates = undefined;
      }
    },
    cancel: () => void agent.notify("session/cancel", { sessionId }).catch(() => closed),
  };
}

/** Never selects an "always" option, which the agent might save in the user's settings. */
function selectOption({ options }: RequestPermissionRequest, allow: boolean | undefined): RequestPermissionResponse {
  const option =
    allow === undefined ? undefined : options.find(({ kind }) => kind === (allow ? "allow_once" : "reject_once"));
  return {
    outcome: option === undefined ? { outcome: "cancelled" } : { outcome: "selected", optionId: option.optionId },
  };
}

/** Reopens the agent's last conversation if possible, and otherwise starts one. Returns its session id. */
async function openConversation(context: RunnerContext, agent: ClientContext, { state }: Store): Promise<string> {
  const { launch, command, preset, transcript } = context;
  const { agentCapabilities } = await agent.request("initialize", {
    protocolVersion: PROTOCOL_VERSION,
    clientCapabilities: {},
  });
  const params: NewSessionRequest = {
    cwd: launch.cwd,
    mcpServers: [{ name: "cotal", env: [], ...command.mcp }],
    _meta: preset.sessionMeta ?? {},
  };
  if (launch.fresh === true) state.conversation = undefined;
  if (state.conversation?.preset === command.preset) {
    const { sessionId } = state.conversation;
    const method = agentCapabilities?.sessionCapabilities?.resume ? "session/resume" : "session/load";
    try {
      const reopened = await agent.request(method, { ...params, sessionId });
      transcript.add("runner", "Reopened the conversation");
      await selectModel(context, agent, sessionId, reopened?.configOptions ?? []);
      return sessionId;
    } catch (error) {
      transcript.add("runner", `Cannot reopen the conversation: ${explainError(error).message}`);
      context.status.set({ warning: "its conversation could not be reopened, so it started a new one" });
    }
  }
  const { sessionId, configOptions } = await agent.request("session/new", params);
  await selectModel(context, agent, sessionId, configOptions ?? []);
  return sessionId;
}

async function selectModel(
  { launch: { persona }, preset, status }: RunnerContext,
  agent: ClientContext,
  sessionId: string,
  options: readonly SessionConfigOption[],
): Promise<void> {
  const model = preset.passes?.includes("model") === true ? undefined : persona.model;
  for (const [field, category, value] of [
    ["model", "model", model],
    ["variant", "thought_level", persona.variant],
  ]) {
    if (value === undefined) continue;
    const configId = options.find((option) => option.category === category)?.id;
    if (configId === undefined)
      status.set({ warning: `the persona's ${field} is ignored: this agent has no such option` });
    else await agent.request("session/set_config_option", { sessionId, configId, value });
  }
}
