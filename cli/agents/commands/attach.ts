/** `cotal attach`: shows a terminal agent's screen, or another agent's transcript with a prompt. */
import type { Command } from "commander";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { attach } from "../../../shared/agents/client/attach.ts";
import type { AttachEvent, Attachment } from "../../../shared/agents/client/attachment.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { type Display, REASONS, screenDisplay, transcriptDisplay } from "../displays.ts";
import { agentSessionOptions } from "../connect.ts";
import { openSession } from "../../core/connection/session.ts";
import { examples } from "../../core/output/help.ts";
import { type Invocation, handle } from "../../program.ts";

type Options = { readonly readOnly: boolean };
type End = Extract<AttachEvent, { type: "end" }>;

const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
/** The longest that detaching waits for the session to close. */
const CLOSE_MS = 300;

export function registerAttach(program: Command): void {
  const command = program
    .command("attach <agent>")
    .description("Watch an agent and type to it. Press Ctrl-] to detach; the agent keeps running.")
    .addHelpText("after", examples("attach reviewer", "attach reviewer --read-only"))
    .option("--read-only", "send no input, and leave the agent's screen size unchanged", false);
  handle<Options>(command, run);
}

async function run(invocation: Invocation<Options>, name = ""): Promise<void> {
  const { options, out } = invocation;
  const sessionOptions = await agentSessionOptions(invocation);
  // The display reports interruptions itself. Other notices would be written across the agent's screen.
  const session = await openSession(
    { ...sessionOptions, out: { ...out, notice: () => undefined } },
    { reconnect: { kind: "endless", capMs: 2000 } },
  );
  let failure: CotalError | undefined;
  void session.closed.then((error) => (failure = error));
  try {
    const attachment = await attach(session, name);
    const open = attachment.mode === "terminal" ? screenDisplay : transcriptDisplay;
    out.note(`Attached to ${attachment.agent.name}. Press ${process.stdin.isTTY ? "Ctrl-]" : "Ctrl-C"} to detach.`);
    const { reason, message } = await show(attachment, open(attachment, out, options.readOnly));
    if (failure !== undefined) throw failure;
    // `message` is set when an attempt to attach again has failed.
    if (message !== undefined && reason !== "target-despawn") {
      throw new CotalError(ErrorCode.Unavailable, `${REASONS[reason]}, and attaching again failed: ${message}`, {
        next: "check cotal doctor and cotal ps",
      });
    }
    out.item({ kind: "end", reason });
    out.note(`Detached from ${attachment.agent.name}: ${REASONS[reason]}.`);
  } finally {
    await waitAtMost(session.close(), CLOSE_MS);
  }
}

async function show(attachment: Attachment, display: Display): Promise<End> {
  const detach = (): void => void attachment.close();
  for (const signal of STOP_SIGNALS) process.on(signal, detach);
  try {
    for await (const event of attachment.events) {
      if (event.type === "end") return event;
      await display.show(event);
    }
    return { type: "end", reason: "closed" };
  } finally {
    display.close();
    for (const signal of STOP_SIGNALS) process.off(signal, detach);
    await attachment.close();
  }
}
