/**
 * Applies the persona's `permissions` to tool calls. Open requests appear in the runner's status. The manager turns
 * each into an approval for the agent's owner, and passes the answer to `decide`.
 */
import { randomUUID } from "node:crypto";
import type { ToolCallUpdate } from "@agentclientprotocol/sdk";
import type { RunnerContext } from "../context.ts";
import type { Commands, PermissionRequest } from "../control/protocol.ts";
import { describeToolCall } from "./tool-call-text.ts";

const MAX_OPEN = 16;
const MAX_TITLE_LENGTH = 2000;
/** What fits in one approval. A larger call is denied, because a person must see all that they approve. */
const MAX_CALL_BYTES = 60_000;

export type Permissions = {
  /** Resolves with undefined if the request is withdrawn. */
  readonly request: (toolCall: ToolCallUpdate) => Promise<boolean | undefined>;
  readonly decide: Commands["decide"];
  readonly withdrawAll: () => void;
};

export function createPermissions({ launch, status, transcript, timings }: RunnerContext): Permissions {
  const open = new Map<
    string,
    { request: PermissionRequest; settle: (allow: boolean | undefined, how: string) => void }
  >();
  const publish = (): void => {
    status.set({ permissions: Array.from(open.values(), ({ request }) => request) });
  };
  const ask = (title: string, detail: string): Promise<boolean | undefined> =>
    new Promise((resolve) => {
      const request = { id: randomUUID(), title, detail, expiresAt: Date.now() + timings.approvalMs };
      const timer = setTimeout(() => settle(false, "Denied because nobody answered"), timings.approvalMs);
      const settle = (allow: boolean | undefined, how: string): void => {
        clearTimeout(timer);
        open.delete(request.id);
        transcript.add("permission", `${how}: ${title}`);
        publish();
        resolve(allow);
      };
      open.set(request.id, { request, settle });
      transcript.add("permission", `Waiting for approval (see cotal approvals): ${title}`);
      publish();
    });
  return {
    request: async (call) => {
      const policy = launch.persona.permissions;
      const name = transcript.clean(call.title ?? "", MAX_TITLE_LENGTH) || "a tool call";
      if (policy === "ask" && open.size < MAX_OPEN) {
        const detail = describeToolCall(call, name, transcript);
        if (detail !== undefined && Buffer.byteLength(JSON.stringify(name + detail)) <= MAX_CALL_BYTES)
          return ask(name, detail);
        transcript.add("permission", `Denied because an approval can show at most ${MAX_CALL_BYTES} bytes: ${name}`);
        return false;
      }
      const how = {
        allow: "Allowed by the persona",
        deny: "Denied by the persona",
        ask: "Denied: too many open requests",
      };
      transcript.add("permission", `${how[policy]}: ${name}`);
      return policy === "allow";
    },
    decide: ({ id, allow, by }) =>
      open.get(id)?.settle(allow, (allow ? "Approved" : "Denied") + (by === undefined ? "" : ` by ${by}`)),
    withdrawAll: () => {
      for (const { settle } of open.values()) settle(undefined, "Withdrawn");
    },
  };
}
