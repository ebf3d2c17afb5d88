/** Starts an MCP server's program. The MCP library's own transport cannot start it as another user. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { type JSONRPCMessage, type Transport, deserializeMessage } from "@modelcontextprotocol/client";
import type { ProgramServer } from "../../../../../../shared/agents/files/mcp-servers.ts";
import { splitLines } from "../../../../../../shared/core/async/split-lines.ts";
import { waitAtMost } from "../../../../../../shared/core/async/wait.ts";
import { unlessFailing } from "../../../../../../shared/core/files.ts";
import { markCommand } from "../../../descendants.ts";
import { inSharedWorkspace } from "../../../shared-workspace.ts";
import { outputRecorder } from "../../../transcript.ts";
import type { ToolHost } from "./tool.ts";

const EXIT_MS = 2000;

export function programTransport({ dir, command, launch, transcript }: ToolHost, server: ProgramServer): Transport {
  const { cwd, user } = launch;
  const own = { file: server.command, args: server.args ?? [] };
  const {
    file,
    args,
    env: marker,
  } = markCommand(dir, user === undefined ? own : inSharedWorkspace(cwd, own, user.gid));
  const record = outputRecorder(transcript);
  let child: ChildProcessWithoutNullStreams | undefined;
  let reading: Promise<void> | undefined;

  const read = async ({ stdout }: ChildProcessWithoutNullStreams): Promise<void> => {
    for await (const line of splitLines(stdout)) {
      const message = unlessFailing(() => deserializeMessage(line));
      if (message === undefined) record(`${line}\n`);
      else transport.onmessage?.(message);
    }
  };
  const transport: Transport = {
    start: async () => {
      child = spawn(file, args, {
        cwd,
        env: { ...command.env, ...server.env, ...marker },
        uid: user?.uid,
        gid: user?.gid,
      });
      // A write fails only if the server has stopped reading, and the end of its output reports that.
      child.stdin.on("error", () => undefined);
      child.stderr
        .setEncoding("utf8")
        .on("data", record)
        .on("end", () => record("\n"));
      reading = read(child)
        .catch(() => undefined)
        .then(() => transport.onclose?.());
      await once(child, "spawn");
    },
    send: (message: JSONRPCMessage) => Promise.resolve(void child?.stdin.write(`${JSON.stringify(message)}\n`)),
    close: async () => {
      child?.stdin.end();
      await waitAtMost(reading ?? Promise.resolve(), EXIT_MS);
      child?.kill("SIGKILL");
      child?.stdout.destroy();
    },
  };
  return transport;
}
