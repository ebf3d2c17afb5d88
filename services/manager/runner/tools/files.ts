/**
 * The files that a model receives in a tool's result, and that it passes on to a peer.
 *
 * Invariant: it can pass on only a file that was attached for its current work, or earlier in its thread.
 * The content comes from the space's store, and the path only selects it. So no path, link or change on disk can make the
 * runner send a file that the model may not read.
 */
import { basename } from "node:path";
import { badRequest, toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { FileToSend } from "../../../../shared/requests/client/types.ts";
import type { RequestStatus } from "../../../../shared/requests/contract/status.ts";
import type { AttachedFile } from "../control/protocol.ts";
import { messageKey } from "../inbox/message-key.ts";
import { type MessageWithFiles, downloadFiles, withParts } from "../prompts/received-files.ts";
import type { ToolHost } from "./tool-host.ts";

type Received = { readonly attachedFiles?: AttachedFile[]; readonly fileError?: string };

export async function receiveFiles(host: ToolHost, message: MessageWithFiles): Promise<Received> {
  const turn = host.turn();
  try {
    const attachedFiles = await downloadFiles(host, { ...message, thread: turn?.thread ?? host.thread }, host.stopping);
    turn?.tools.files.push(...withParts(attachedFiles, message));
    return { attachedFiles };
  } catch (thrown) {
    return { fileError: `its files cannot be fetched: ${toCotalError(thrown).message}` };
  }
}

/** The files get the same names as if the answer had started a turn. */
export function receiveAnswersFiles(
  host: ToolHost,
  { id, agent = "", replyId, files }: RequestStatus,
): Promise<Received> {
  const request = host.turn()?.work.request;
  return receiveFiles(host, { key: messageKey("dm", agent, replyId), from: agent, request, answers: id, files });
}

/** Models often fill an optional list with an empty entry. They also give a file's name instead of its path. */
export function filesToSend(host: ToolHost, paths: readonly string[] = []): FileToSend[] {
  const turn = host.turn();
  const received = turn === undefined ? [] : host.parents.filesOf(turn.work, turn.tools);
  return paths
    .filter((path) => path !== "")
    .map((given) => {
      const matches = received.filter(({ path, part }) => [path, basename(path), part.name].includes(given));
      const [file] = matches;
      if (file === undefined) {
        const next =
          received.length === 0 ? "leave files out" : `give one of ${received.map(({ path }) => path).join(", ")}`;
        throw badRequest(
          `${JSON.stringify(given)} was not attached to a request of this thread or to a reply for one`,
          next,
        );
      }
      if (matches.some(({ part }) => part.digest !== file.part.digest))
        throw badRequest(`several files have the name ${JSON.stringify(given)}`, "give its path");
      return { name: file.part.name, mediaType: file.part.mediaType, content: host.session.files.download(file.part) };
    });
}
