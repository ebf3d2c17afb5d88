/**
 * Turns an agent's permission requests into approvals for its owner.
 *
 * Invariants
 * 1. Only an explicit approval allows the request. Denial, expiry and errors deny it.
 * 2. The checkpoint's token derives from the request, so a restarted manager finds the same approval and its answer.
 */
import { checkpointToken } from "../../../shared/client/checkpoints/checkpoints.ts";
import type { Runner } from "../runner/control/handle.ts";
import type { PermissionRequest } from "../runner/control/protocol.ts";
import type { AgentRecord } from "./agent-files.ts";
import type { HostContext } from "./context.ts";

const MAX_PROMPT_LENGTH = 7900;

export function relayPermissionRequests(context: HostContext, record: AgentRecord, runner: Runner): void {
  const { checkpoints, closing, log } = context;
  const open = new Map<string, AbortController>();
  const warn = (err: unknown): void => {
    if (!closing.aborted) log.warn("Could not relay a permission request", { agent: record.name, err });
  };

  const relay = async (request: PermissionRequest, withdrawn: AbortSignal): Promise<void> => {
    const { id, expiresAt } = request;
    const token = checkpointToken(record.agentId, id, expiresAt);
    const approval = { owner: record.owner, source: `agent ${record.name}`, prompt: promptOf(request) };
    try {
      await checkpoints.create({ token, deadline: expiresAt, approval });
      const { state, answer } = await checkpoints.wait(token, withdrawn);
      await runner.call("decide", { id, allow: state === "resumed", ...(answer && { by: answer.by }) });
    } catch (thrown) {
      if (closing.aborted) return;
      if (!withdrawn.aborted) {
        warn(thrown);
        await runner.call("decide", { id, allow: false }).catch(warn);
      }
      await checkpoints.cancel(token);
    }
  };

  const update = (requests: readonly PermissionRequest[]): void => {
    for (const [id, withdrawal] of open) {
      if (requests.some((request) => request.id === id)) continue;
      open.delete(id);
      withdrawal.abort();
    }
    for (const request of requests.filter(({ id }) => !open.has(id))) {
      const withdrawal = new AbortController();
      open.set(request.id, withdrawal);
      relay(request, withdrawal.signal).catch(warn);
    }
  };
  runner.onStatus(({ permissions }) => update(permissions));
  void runner.exited.then(() => update([]), warn);
}

function promptOf({ title, detail }: PermissionRequest): string {
  const prompt = `${title}\n${detail}`.trim();
  const omitted = prompt.length - MAX_PROMPT_LENGTH;
  return omitted > 0 ? `${prompt.slice(0, MAX_PROMPT_LENGTH)}\n[${omitted} more characters are not shown]` : prompt;
}
