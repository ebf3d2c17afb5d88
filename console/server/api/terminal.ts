/** Streams a terminal agent's screen to the page as JSON lines, and passes on the page's keystrokes and size. */
import { Readable } from "node:stream";
import { z } from "zod";
import { type Attachment, attach } from "../../../shared/sdk/agents/index.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Login } from "../logins.ts";
import { procedure } from "./procedure.ts";

/** Identifies one open terminal. The page generates it, and sends it with each keystroke and resize. */
const id = z.uuid();

export const TERMINAL = {
  type: procedure(z.object({ id, data: z.string() }), async (login, args) =>
    terminalOf(login, args.id).write(args.data),
  ),
  resize: procedure(z.object({ id, cols: z.int(), rows: z.int() }), async (login, args) =>
    terminalOf(login, args.id).resize(args.cols, args.rows),
  ),
};

export async function openTerminal(
  { session, terminals }: Login,
  body: unknown,
  signal: AbortSignal,
): Promise<Readable> {
  const args = z.object({ id, agent: z.string() }).parse(body);
  const attachment = await attach(session, args.agent, { signal });
  async function* lines(): AsyncGenerator<string> {
    terminals.set(args.id, attachment);
    try {
      for await (const event of attachment.events) yield `${JSON.stringify(event)}\n`;
    } finally {
      terminals.delete(args.id);
    }
  }
  return Readable.from(lines());
}

function terminalOf({ terminals }: Login, terminalId: string): Attachment {
  const attachment = terminals.get(terminalId);
  if (attachment !== undefined) return attachment;
  throw notExecuted(ErrorCode.NotFound, "the terminal is not connected", "wait for it to reconnect");
}
