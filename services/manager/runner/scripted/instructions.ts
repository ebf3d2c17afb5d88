/** The two sentences of a persona's instructions that the scripted agent follows. The team of `cotal init --demo` has them. */
import type { CallTool } from "./json-rpc.ts";
import { askPeers } from "./peers.ts";

const FIXED_ANSWER = /^Answer each request with "(.+)"\.?$/m;
const ASK_ROLES = /^Ask the roles ([\w, -]+?) about each request\b/m;

/** Returns undefined if the instructions have neither sentence. */
export async function followInstructions(
  instructions: string,
  callTool: CallTool,
  request: string,
): Promise<string | undefined> {
  const roles = ASK_ROLES.exec(instructions)?.[1]?.split(/,? and |, /);
  return roles === undefined ? FIXED_ANSWER.exec(instructions)?.[1] : askPeers(callTool, roles, request);
}
