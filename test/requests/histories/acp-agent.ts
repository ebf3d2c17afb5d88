/** Plays an ACP agent and its model. Like a model, it knows only what the prompt's conversation has seen. */
import { randomUUID } from "node:crypto";
import type { Socket } from "node:net";
import { openPeer, toolCaller } from "../../../services/manager/runner/scripted/json-rpc.ts";
import { type Ending, type Means, type Resume, type Target, handle } from "./behaviour.ts";
import { type Holder, type Item, type Model, THREAD_FILE, type Tool } from "./model.ts";

type Conversation = {
  /** What continues the work when a peer replies, by the id of the question. */
  readonly waiting: Map<string, Resume>;
  /** The same for questions whose calls have failed, by their text. Such a call can still have sent its question. */
  readonly unconfirmed: Map<string, Resume>;
  /** The path of each request's `THREAD_FILE`. */
  readonly threadFiles: Map<Item, string>;
  call?: (tool: string, args: object) => Promise<Record<string, string>>;
  interrupt?: () => void;
};

/** Returns the function that serves one start of the agent's program. */
export function playAcpAgent(model: Model, holder: Holder, canReopen: boolean): (socket: Socket) => void {
  const conversations = new Map<string, Conversation>();

  const open = ({ sessionId = randomUUID(), mcpServers }) => {
    const [_bridge, toolSocket, thread] = mcpServers[0].args;
    const callTool = toolCaller(toolSocket, thread);
    const conversation = conversations.get(sessionId) ?? {
      waiting: new Map(),
      unconfirmed: new Map(),
      threadFiles: new Map(),
    };
    conversation.call = async (tool, args) => {
      const { ok, text } = await callTool(tool, args);
      if (!ok) throw new Error(text);
      return text.startsWith("{") ? JSON.parse(text) : {};
    };
    conversations.set(sessionId, conversation);
    return { sessionId };
  };

  const respond = async (sessionId: string, message, interrupted: Promise<void>): Promise<string> => {
    const { waiting, unconfirmed, threadFiles, call } = conversations.get(sessionId);
    const send = (to: Target, text: string) =>
      "role" in to ? call("cotal_anycast", { ...to, text }) : call("cotal_dm", { to: to.agent, text });
    const attached = message.attachedFiles ?? [];
    const threadFile = attached.find(({ name }) => name === THREAD_FILE);
    if (threadFile !== undefined && !message.text.includes("-child"))
      threadFiles.set(model.itemIn(message.text), threadFile.path);
    const request = (to: Target, text: string, tool: Tool) => {
      const [own, thread] = [attached.map(({ path }) => path), model.threadOf(model.itemIn(message.text))];
      const earlier = thread.flatMap((item) => threadFiles.get(item) ?? []).filter((path) => !own.includes(path));
      return requestWith([...own, ...earlier.slice(0, 1)], to, text, tool).catch((error) => {
        if (earlier.length === 0 || !thread.some(({ isErased }) => isErased)) throw error;
        return requestWith(own, to, text, tool);
      });
    };
    const requestWith = (files: string[], to: Target, text: string, tool: Tool) => {
      if (holder.kind !== "declared")
        return tool === "cotal_request" ? call(tool, { ...to, text, files }) : send(to, text);
      return call(`cotal_ask_${model.roleName("peer")}`, { question: text, files });
    };
    let hasHandedOver = false;
    const means: Means = {
      conversation: sessionId,
      interrupted,
      handOver: async (to, text) => {
        await send(to, text);
        hasHandedOver = true;
      },
      ask: async (to, text, tool: Tool, resume) => {
        const sent = await request(to, text, tool).catch((error) => {
          unconfirmed.set(text, resume);
          throw error;
        });
        const hasEnded = sent.state !== undefined && sent.state !== "waiting" && sent.state !== "working";
        if (hasEnded) return sent;
        waiting.set(sent.id, resume);
        return undefined;
      },
    };
    if (holder.kind === "declared") Object.assign(means, { handOver: undefined, asksOnlyRoles: true });
    const isUnknownReply = message.replyTo !== undefined && !waiting.has(message.replyTo);
    // A model would recognise the reply by the question that it repeats, which only a failure does not.
    const isAbout = (text: string) => message.text.includes(text) || stateIn(message.text) === "failed";
    const question = isUnknownReply ? unconfirmed.keys().find(isAbout) : undefined;
    const onReply = waiting.get(message.replyTo) ?? unconfirmed.get(question);
    unconfirmed.delete(question);
    let ending: Ending | undefined;
    if (message.replyTo === undefined) ending = await handle(model, holder, message.text, means);
    else if (onReply === undefined) return `What is this about? ${message.replyTo}: ${message.text}`;
    else ending = onReply({ state: message.state ?? stateIn(message.text), text: message.text });

    if (ending === undefined) return "I will get back to you.";
    if (ending.state === "failed") await call("cotal_yield", { status: "blocked", note: ending.text });
    if (ending.state === "needs-input") await call("cotal_ask_user", { question: ending.text });
    if (hasHandedOver) await call("cotal_yield", { status: "done" });
    return ending.text;
  };

  return (socket) => {
    const interruptAll = () => conversations.forEach(({ interrupt }) => interrupt?.());
    socket.on("close", interruptAll);
    const runner = openPeer(socket, socket, {
      initialize: () => ({ protocolVersion: 1, agentCapabilities: { loadSession: canReopen } }),
      "session/new": open,
      "session/load": open,
      "session/cancel": ({ sessionId }) => conversations.get(sessionId).interrupt?.(),
      "session/prompt": async ({ sessionId, prompt }) => {
        const { promise, resolve } = Promise.withResolvers<void>();
        conversations.get(sessionId).interrupt = resolve;
        const message = JSON.parse(prompt.at(-1).text.split("\n").at(-1));
        const text = await Promise.race([promise, respond(sessionId, message, promise)]);
        if (text === undefined) return { stopReason: "cancelled" };
        runner.notify("session/update", {
          sessionId,
          update: { sessionUpdate: "agent_message_chunk", content: { type: "text", text } },
        });
        return { stopReason: "end_turn" };
      },
    });
  };
}

/** A reply from the inbox does not show its state. */
const stateIn = (text: string): string => (text.includes("-child") ? "answered" : "failed");
