/** Asks a peer with the tools that wait for its answer. */
import type { RequestState } from "../../../../shared/requests/contract/requests.ts";
import type { CallTool } from "./json-rpc.ts";

/** Importing `isOpenState` would load Zod, and slow the start of every scripted agent. */
const OPEN_STATES: readonly RequestState[] = ["waiting", "working"];

/** If the persona declares its peers, each has a tool, and `cotal_request` and `cotal_dm` are missing. */
const DECLARED_PEERS = process.env["COTAL_SCRIPTED_PEERS"]?.split(",");
export const HAS_DECLARED_PEERS = DECLARED_PEERS !== undefined;

/** The result of a tool that asks a peer. */
type PeerStatus = {
  readonly id?: string;
  readonly state: RequestState;
  readonly text: string;
  /** An answered request has this if `text` is not the end of the answer. */
  readonly next?: string;
};

/** `text` quotes the peer's answer, or says why there is none. */
type PeerReport = { readonly isAnswered: boolean; readonly text: string };

/**
 * Returns the peers' answers. If one gives none, the agent reports that it is blocked, so that its own request fails.
 * Each name is a declared peer. If the persona declares none, each is a role.
 */
export async function askPeers(callTool: CallTool, names: readonly string[], question: string): Promise<string> {
  const reports = await Promise.all(names.map((name) => askPeer(callTool, name, question)));
  const missing = reports.find(({ isAnswered }) => !isAnswered);
  return missing === undefined ? reports.map(({ text }) => text).join("\n") : giveUp(callTool, missing.text);
}

/** Fails the agent's own request, and returns the reason. */
export async function giveUp(callTool: CallTool, reason: string): Promise<string> {
  // This is refused for a plain message, which has no state to fail. Its sender reads the reason in the reply.
  await callTool("cotal_yield", { status: "blocked", note: reason });
  return reason;
}

async function askPeer(callTool: CallTool, name: string, question: string): Promise<PeerReport> {
  if (DECLARED_PEERS?.includes(name) === false)
    return { isAnswered: false, text: `I cannot ask ${name}, because my peers are ${DECLARED_PEERS.join(", ")}.` };
  let status = await (HAS_DECLARED_PEERS
    ? callRequestTool(callTool, { question }, `cotal_ask_${name}`)
    : callRequestTool(callTool, { role: name, text: question }));
  // The tool has found that no actor has the role, or has waited 45 seconds. A scripted peer needs far less.
  if (OPEN_STATES.includes(status.state)) {
    status = await callRequestTool(callTool, { id: status.id, cancel: true });
    if (status.state === "cancelled")
      return { isAnswered: false, text: `I got no answer from ${name}. Check with cotal ps that it is running.` };
  }
  const { state, text } = await readRemainingPages(callTool, status);
  if (state === "answered") return { isAnswered: true, text: `${name} says: ${text.replace(/^\[scripted\] /, "")}` };
  return { isAnswered: false, text: `The request to ${name} has ended as ${state}. ${text}`.trim() };
}

async function readRemainingPages(callTool: CallTool, firstPage: PeerStatus): Promise<PeerStatus> {
  let page = firstPage;
  let text = "";
  while (page.state === "answered") {
    text += page.text;
    if (page.next === undefined) return { ...page, text };
    page = await callRequestTool(callTool, { id: page.id, offset: text.length });
  }
  return page;
}

async function callRequestTool(
  callTool: CallTool,
  args: object,
  tool = HAS_DECLARED_PEERS ? "cotal_continue" : "cotal_request",
): Promise<PeerStatus> {
  const result = await callTool(tool, args);
  return result.ok ? (JSON.parse(result.text) as PeerStatus) : { state: "failed", text: result.text };
}
