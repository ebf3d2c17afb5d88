/**
 * The child process that `cotal manager` starts. Its argument is its settings as JSON. It asks the parent CLI process,
 * over IPC, to register it with the space, so it never receives a sign-in token or the operator's credential.
 */
import { once } from "node:events";
import { createLog } from "../../../shared/daemon/process/log.ts";
import { CotalError, toCotalError } from "../../../shared/core/contract/errors.ts";
import {
  type Register,
  type RemoteSettings,
  type ManagerMessage,
  type RegisterReply,
  toSentError,
} from "../../../shared/agents/manager-process.ts";
import { runRemoteManager } from "./manager.ts";

const stopping = new AbortController();
process.on("SIGTERM", () => stopping.abort());
// The parent was killed. Leave the agents running, for the next `cotal manager` to adopt.
process.on("disconnect", () => stopping.abort("keep"));

/** A failure means that the parent has exited, which `disconnect` reports. */
const send = (message: ManagerMessage): Promise<unknown> => new Promise((resolve) => process.send?.(message, resolve));

const register: Register = async (step) => {
  void send({ kind: "register", step });
  const [reply] = (await once(process, "message", { signal: stopping.signal })) as [RegisterReply];
  if ("error" in reply) throw new CotalError(reply.error.code, reply.error.message, reply.error);
  return reply.registration;
};

async function main(): Promise<void> {
  try {
    await runRemoteManager({
      ...(JSON.parse(process.argv[2] ?? "") as RemoteSettings),
      register,
      signal: stopping.signal,
      log: createLog({
        service: "manager",
        level: "info",
        destination: { write: (line) => void send({ kind: "log", line }) },
      }),
      onReady: (instanceId) => void send({ kind: "ready", instanceId }),
      onProblem: (problem) => {
        if (!stopping.signal.aborted)
          void send(problem ? { kind: "degraded", error: toSentError(problem) } : { kind: "recovered" });
      },
    });
  } catch (thrown) {
    if (!stopping.signal.aborted) await send({ kind: "failed", error: toSentError(toCotalError(thrown)) });
  }
  process.exit();
}

void main();
