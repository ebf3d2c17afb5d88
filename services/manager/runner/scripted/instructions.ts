/** The two sentences of a persona's instructions that the scripted agent follows. The team of `cotal init --demo` has them. */
import type { RequestState } from "../../../../shared/requests/contract/requests.ts";
import type { CallTool } from "./json-rpc.ts";

const FIXED_ANSWER = /^Answer each request with "(.+)"\.?$/m;
const ASK_ROLES = /^Ask the roles ([\w, -]+?) about each request\b/m;
/** Importing `isOpenState` would load Zod, and slow the start of every scripted agent. */
const OPEN_STATES: readonly RequestState[] = ["waiting", "working"];

/** Set if the persona declares its peers, so that each has a tool, and `cotal_request` is missing. */
const HAS_PEERS = process.env["COTAL_SCRIPTED_PEERS"] !== undefined;

/** The result of a tool that asks a peer. */
type PeerStatus = {
  readonly id?: string;
  readonly state: RequestState;
  readonly text: string;
  /** An answered request has this if `text` is not the end of the answer. */
  readonly next?: string;
};

/** Returns undefined if the instructions have neither sentence. */
export async function followInstructions(
  instructions: string,
  callTool: CallTool,
  request: string,
): Promise<string | undefined> {
  const roles = ASK_ROLES.exec(instructions)?.[1]?.split(/,? and |, /);
  if (roles === undefined) return FIXED_ANSWER.exec(instructions)?.[1];

  const results = await Promise.all(roles.map(async (role) => ({ role, ...(await askRole(callTool, role, request)) })));
  const missing = results.find(({ state }) => state !== "answered");
  if (missing === undefined)
    return results.map(({ role, text }) => `${role} says: ${text.replace(/^\[scripted\] /, "")}`).join("\n");
  const note = `The request to ${missing.role} has ended as ${missing.state}. ${missing.text}`.trim();
  await callTool("cotal_yield", { status: "blocked", note });
  return note;
}

async function askRole(callTool: CallTool, role: string, text: string): Promise<PeerStatus> {
  let status = await (HAS_PEERS
    ? callRequestTool(callTool, { question: text }, `cotal_ask_${role}`)
    : callRequestTool(callTool, { role, text }));
  // The tool has waited 45 seconds, which is far more than a scripted peer needs.
  if (OPEN_STATES.includes(status.state)) status = await callRequestTool(callTool, { id: status.id, cancel: true });
  return readRemainingPages(callTool, status);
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
  tool = HAS_PEERS ? "cotal_continue" : "cotal_request",
): Promise<PeerStatus> {
  const result = await callTool(tool, args);
  return result.ok ? (JSON.parse(result.text) as PeerStatus) : { state: "failed", text: result.text };
}
