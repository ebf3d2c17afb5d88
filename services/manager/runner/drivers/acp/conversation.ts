/**
 * Opens an ACP agent's conversations, and replaces one that no longer works.
 *
 * Invariant: a conversation gets no prompt before its mode is set, whether it is new or reopened.
 */
import { randomBytes } from "node:crypto";
import {
  type ClientContext,
  type NewSessionRequest,
  type NewSessionResponse,
  PROTOCOL_VERSION,
  type SessionConfigOption,
} from "@agentclientprotocol/sdk";
import type { PromptFormat } from "../../../../../shared/agents/files/persona.ts";
import { ErrorCode, notExecuted } from "../../../../../shared/core/contract/errors.ts";
import { isObject } from "../../../../../shared/core/contract/json.ts";
import type { RunnerContext } from "../../context.ts";
import { cannotLimitReading, isRestricted, mustAsk, at } from "../../../../../shared/agents/programs/presets/preset.ts";
import { attachmentDirectory } from "../../prompts/attached-files.ts";
import { promptFormatOf } from "../../prompts/prompts.ts";
import type { ConversationState, Store } from "../../store.ts";
import { SPARE_THREAD, sharesToolServer, usesMainConversation } from "../../inbox/threads.ts";
import type { UsageMeter } from "./usage.ts";
import { explainError } from "../vendors.ts";
import { readLimitsIn } from "../../../../../shared/agents/sandbox/read-limits.ts";
import { sandboxOf } from "../../../../../shared/agents/sandbox/settings.ts";

export type Conversations = {
  /** Whether the program accepts messages during a prompt. */
  readonly canSteer: boolean;
  readonly takesImages: boolean;
  readonly promptFormat: PromptFormat;
  /** Whether the repository's instructions are in its system prompt, which outlasts the shortening of a conversation. */
  readonly takesSystemPrompt: boolean;
  /** Whether the program says that it can reopen conversations, and has not failed to. */
  readonly canReopen: () => boolean;
  readonly offersReopening: boolean;
  /** Reopens the conversation if possible, and otherwise starts one. Returns its session id. */
  readonly open: (memory: ConversationState, sessionId?: string, thread?: string) => Promise<string>;
  /** Whether a call of a persona's MCP server does not show which conversation makes it. */
  readonly sharesServers: () => boolean;
  /** From now on, Cotal's MCP server has a new name whenever a thread's conversation is opened. */
  readonly useUniqueServerNames: () => void;
  /** Frees what the agent program holds for a conversation. Never rejects. */
  readonly close: (sessionId: string) => Promise<void>;
  /** Call when the agent reports a change of mode. Returns it to the mode in which it asks. */
  readonly keepAsking: (sessionId: string, mode: string) => Promise<void>;
};

type Opened = Omit<NewSessionResponse, "sessionId">;

/** The session id that the agent had before this runner started, unless it is to start afresh. */
export function storedConversation({ launch, command }: RunnerContext, { state }: Store): string | undefined {
  if (launch.fresh === true) state.conversation = state.threads = state.handover = undefined;
  // Otherwise it can have the text of several senders.
  if (!usesMainConversation(launch) && state.reservedFor === undefined) state.conversation = undefined;
  return state.conversation?.preset === command.preset ? state.conversation.sessionId : undefined;
}

/**
 * Whether a program opens a second conversation beside the one with this id. The vendors' programs are known to. ACP does not
 * say whether the name of an MCP server belongs to one session, and programs such as fast-agent refuse other settings for it.
 */
export async function hasSeveralConversations(
  { command, transcript }: RunnerContext,
  conversations: Conversations,
  sessionId: string,
): Promise<boolean> {
  if (command.preset !== "acp") return true;
  const open = (): Promise<string> => conversations.open({}, undefined, SPARE_THREAD);
  const second = await open()
    .catch(() => {
      conversations.useUniqueServerNames();
      return open();
    })
    .catch((error: unknown) => {
      transcript.add("runner", `Cannot open a second conversation: ${explainError(error).message}`);
      return sessionId;
    });
  if (second !== sessionId) await conversations.close(second);
  return second !== sessionId;
}

export async function initialize(
  context: RunnerContext,
  agent: ClientContext,
  usage: UsageMeter,
): Promise<Conversations> {
  const { launch, command, preset, transcript, status } = context;
  const {
    agentCapabilities,
    agentInfo,
    protocolVersion,
    _meta: meta,
  } = await agent.request("initialize", {
    protocolVersion: PROTOCOL_VERSION,
    clientCapabilities: {
      ...(preset.clientMeta !== undefined && { _meta: preset.clientMeta }),
      ...(launch.persona.questionTool === true && { elicitation: { form: {} } }),
    },
  });
  if ((protocolVersion ?? PROTOCOL_VERSION) !== PROTOCOL_VERSION) {
    const message = `its program speaks version ${protocolVersion} of ACP, but Cotal speaks version ${PROTOCOL_VERSION}`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "install a release of the program that speaks Cotal's");
  }
  const { resume, close } = agentCapabilities?.sessionCapabilities ?? {};
  const prepare = async (sessionId: string, opened: Opened): Promise<string> => {
    await selectMode(context, agent, sessionId, opened);
    await selectModel(context, agent, sessionId, opened.configOptions ?? []);
    return sessionId;
  };
  const takesSystemPrompt = isObject(at(agentCapabilities, "sessionCapabilities", "systemPrompt"));
  const text = takesSystemPrompt ? (launch.project?.text ?? "") : "";
  const systemPrompt: Pick<NewSessionRequest, "systemPrompt"> =
    text === "" ? {} : { systemPrompt: { mode: "append", content: [{ type: "text", text }] } };
  let canReopen = Boolean(resume) || agentCapabilities?.loadSession === true;
  let hasUniqueNames = false;
  // A reopened conversation needs a new name too, or the program keeps the connection that has been closed.
  const serverName = (thread: string | undefined): string =>
    hasUniqueNames && thread !== undefined
      ? `cotal_${randomBytes(4).toString("hex")}`
      : (command.env["COTAL_MCP_NAME"] ?? "cotal");
  return {
    takesSystemPrompt,
    useUniqueServerNames: () => void (hasUniqueNames = true),
    sharesServers: () => sharesToolServer(command) || (hasUniqueNames && (command.servers ?? []).length > 0),
    offersReopening: canReopen,
    canReopen: () => canReopen,
    canSteer: at(meta, "steering", "supported") === true,
    // The vendors' programs introduce themselves. A script that stands in for one may parse its prompts.
    promptFormat: promptFormatOf(launch, agentInfo ? preset : { driver: "acp" }),
    takesImages: agentCapabilities?.promptCapabilities?.image === true,
    open: async (memory, sessionId, thread) => {
      // The tools must know whose turn a call belongs to.
      const toolArgs =
        thread === undefined || sharesToolServer(command) ? command.mcp.args : [...command.mcp.args, thread];
      const ofThread = thread === undefined || sharesToolServer(command) || hasUniqueNames ? [] : [thread];
      const params: NewSessionRequest = {
        cwd: launch.cwd,
        // Its profile lets a conversation read its own directories.
        ...(limitedMode(context) !== undefined && { additionalDirectories: [attachmentDirectory(context, thread)] }),
        ...systemPrompt,
        mcpServers: [
          { name: serverName(thread), env: [], ...command.mcp, args: toolArgs },
          ...(command.servers ?? []).map(({ name, command: file, args }) => ({
            name,
            command: file,
            args: [...args, ...ofThread],
            env: [],
          })),
        ],
        _meta: preset.sessionMeta?.({ ...launch, env: command.env }) ?? {},
      };
      if (sessionId !== undefined) {
        try {
          const reopened = await agent.request(resume ? "session/resume" : "session/load", { ...params, sessionId });
          transcript.add("runner", "Reopened the conversation");
          await usage.reopened(sessionId);
          return await prepare(sessionId, reopened ?? {});
        } catch (error) {
          canReopen = false;
          transcript.add("runner", `Cannot reopen the conversation: ${explainError(error).message}`);
          status.warn("conversation", "its conversation could not be reopened, so it started a new one");
        }
      }
      const created = await agent.request("session/new", params);
      // A restarted program may use an id again.
      if (memory.answeredIn === created.sessionId) memory.answeredIn = memory.instructed = undefined;
      usage.created(created.sessionId);
      return prepare(created.sessionId, created);
    },
    close: async (sessionId) => {
      // The conversation may have ended already.
      if (close) await agent.request("session/close", { sessionId }).catch(() => undefined);
    },
    keepAsking: async (sessionId, mode) => {
      const modeId = askingMode(context);
      // An agent that only plans changes nothing.
      if (modeId === undefined || !mustAsk(launch.persona) || mode === modeId || mode === "plan") return;
      await agent.request("session/set_mode", { sessionId, modeId });
    },
  };
}

const limitedMode = ({ preset, command }: RunnerContext): string | undefined =>
  readLimitsIn(command.env) && preset.asks?.whenLimited;

const askingMode = (context: RunnerContext): string | undefined => limitedMode(context) ?? context.preset.asks?.mode;

async function selectMode(
  context: RunnerContext,
  agent: ClientContext,
  sessionId: string,
  { modes }: Opened,
): Promise<void> {
  const { persona } = context.launch;
  const { asks } = context.preset;
  const inSandbox = sandboxOf(persona) === undefined ? undefined : asks?.whenSandboxed;
  const modeId = mustAsk(persona)
    ? askingMode(context)
    : (inSandbox ?? asks?.whenAllowed?.[modes?.currentModeId ?? ""]);
  if (modeId === undefined) return;
  if (modes?.availableModes.some(({ id }) => id === modeId) === true) {
    await agent.request("session/set_mode", { sessionId, modeId });
  } else if (modeId === limitedMode(context)) {
    throw cannotLimitReading(persona, {
      why: "its program does not offer Cotal's permission profile",
      next: "upgrade Codex and name it in CODEX_PATH",
    });
  } else if (isRestricted(persona) || (mustAsk(persona) && modes)) {
    throw new Error(`it does not offer the mode ${modeId}, in which it asks for permission`);
  }
}

async function selectModel(
  { launch: { persona }, preset, status }: RunnerContext,
  agent: ClientContext,
  sessionId: string,
  initial: readonly SessionConfigOption[],
): Promise<void> {
  let options = initial;
  const model = preset.passes?.includes("model") === true ? undefined : persona.model;
  for (const [field, category, value] of [
    ["model", "model", model],
    ["variant", "thought_level", persona.variant],
  ] as const) {
    if (value === undefined) continue;
    const option = options.find((each) => each.category === category);
    const name = field === "model" ? "model" : "effort";
    if (option === undefined) {
      status.warn(
        field,
        `the persona's ${field} is ignored: this agent has no such option, so it uses its own ${name}`,
      );
      continue;
    }
    const set = await agent
      .request("session/set_config_option", { sessionId, configId: option.id, value })
      .catch((error: unknown) => {
        throw new Error(`it refuses the ${name} ${value}${offeredBy(option)}: ${explainError(error).message}`);
      });
    // The efforts depend on the model.
    options = set?.configOptions ?? options;
  }
}

function offeredBy(option: SessionConfigOption): string {
  if (option.type !== "select") return "";
  const values = option.options
    .flatMap((each) => ("options" in each ? each.options : [each]))
    .map(({ value }) => value);
  return ` (it offers ${values.join(", ")})`;
}
