/**
 * Lets a hook ask a running `cotal mcp` what it has not shown yet. Only that process knows about the live posts and the
 * senders of the messages that it holds.
 *
 * Each server listens on `PID.sock` in the agent's hook directory. A request is a `Freshness`, and the reply is JSON.
 */
import { rmSync } from "node:fs";
import { type Socket, connect, createServer } from "node:net";
import { join } from "node:path";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { tryListFolder } from "../../../shared/core/files.ts";
import { identify } from "../../../shared/daemon/process/process-identity.ts";
import { Freshness, UnreadReport } from "../unread.ts";
import { createHookDirectory } from "./files.ts";

const TIMEOUT_MS = 10_000;

const socketPath = (directory: string, pid: number): string => join(directory, `${pid}.sock`);

/** Resolves with what the peer sent before it ended, or with nothing after a failure. */
function readToEnd(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    socket.setEncoding("utf8").setTimeout(TIMEOUT_MS, () => socket.destroy());
    socket.on("data", (chunk: string) => (text += chunk)).on("end", () => resolve(text));
    socket.on("error", () => resolve("")).on("close", () => resolve(""));
  });
}

/** Returns the function that stops serving. */
export function serveUnread(
  directory: string,
  list: (freshness: Freshness) => Promise<UnreadReport>,
  onError: (error: Error) => void,
): () => void {
  const answer = async (socket: Socket): Promise<void> =>
    void socket.end(JSON.stringify(await list(Freshness.parse(await readToEnd(socket)))));
  const server = createServer({ allowHalfOpen: true }, (socket) => void answer(socket).catch(() => socket.destroy()));
  const path = socketPath(directory, process.pid);
  createHookDirectory(directory);
  rmSync(path, { force: true });
  server.on("error", onError).listen(path).unref();
  return () => void server.close();
}

/** Returns the process ids of the agent's servers, and removes the sockets of those that were killed. */
export function listServers(directory: string): number[] {
  const pids = tryListFolder(directory).flatMap((name) => /^\d+(?=\.sock$)/.exec(name)?.map(Number) ?? []);
  const killed = pids.filter((pid) => identify(pid) === undefined);
  for (const pid of killed) rmSync(socketPath(directory, pid), { force: true });
  return pids.filter((pid) => !killed.includes(pid));
}

export async function askServer(directory: string, pid: number, freshness: Freshness): Promise<UnreadReport> {
  const reply = await readToEnd(connect(socketPath(directory, pid)).end(freshness));
  const report = UnreadReport.safeParse(parseJson(reply)).data;
  if (report !== undefined) return report;
  throw notExecuted(
    ErrorCode.Unavailable,
    `cotal mcp (process ${pid}) is not connected to the space, or does not respond`,
    "run cotal doctor, and read your client's MCP log",
  );
}
