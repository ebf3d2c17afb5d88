/** How an agent that a manager started finds its space and its credentials. */
import { readFileSync } from "node:fs";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import type { SessionOptions } from "../../sdk/session/options.ts";
import { LAUNCH_VARIABLES, RUNNER_SOCKET_VARIABLE } from "../contract/program-link.ts";
import { agentExchange } from "./agent-exchange.ts";
import type { AgentSecret } from "./agent-secret.ts";
import type { AgentCredentials, LocalCredentials } from "./identity.ts";

/** Names the JSON file that holds an agent's `AgentAccess`. */
export const ACCESS_VARIABLE = "COTAL_AGENT_FILE";

export type AgentAccess = Pick<SessionOptions, "role" | "card" | "tls" | "acceptFrom"> & {
  readonly servers: readonly string[];
  readonly space: string;
  readonly name: string;
  /** `exchange` is a URL, or the path of the file in which a local space records it. */
  readonly credentials:
    | LocalCredentials
    | (Omit<AgentCredentials, "exchange"> & AgentSecret & { readonly exchange: string });
};

/**
 * Returns the options for `connect` in a program that `cotal spawn` started: `await connect(managedAgent())`.
 * @see docs/services/pools.md#try-it
 */
export function managedAgent(file: string | undefined = process.env[ACCESS_VARIABLE]): SessionOptions {
  if (file === undefined || file === "") {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `this program was not started by a manager: ${ACCESS_VARIABLE} is not set`,
      "start it with cotal spawn, from a persona with agent: program",
    );
  }
  const access = { ...readAccess(file), ...(file === process.env[ACCESS_VARIABLE] && optionsFromRunner(process.env)) };
  const { credentials } = access;
  if (credentials.kind !== "agent") return { ...access, credentials };
  return { ...access, credentials: { ...credentials, exchange: agentExchange(credentials.exchange) } };
}

function optionsFromRunner(env: NodeJS.ProcessEnv): Pick<SessionOptions, "runnerSocket" | "launch"> {
  const runnerSocket = env[RUNNER_SOCKET_VARIABLE];
  const [id, directory] = [env[LAUNCH_VARIABLES.id], env[LAUNCH_VARIABLES.directory]];
  return {
    ...(runnerSocket !== undefined && { runnerSocket }),
    ...(id !== undefined && directory !== undefined && { launch: { id, directory } }),
  };
}

function readAccess(file: string): AgentAccess {
  try {
    return JSON.parse(readFileSync(file, "utf8")) as AgentAccess;
  } catch {
    // A parse error would quote the file, which holds a secret.
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `cannot read ${file}`,
      "restart the agent with cotal agent restart",
    );
  }
}
