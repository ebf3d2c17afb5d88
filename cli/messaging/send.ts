/** Reads the message text and prints the result for `send`, `dm` and `ask`. */
import { describeAudience } from "../../shared/messaging/client/publish/audience.ts";
import type { Sent } from "../../shared/sdk/session/types.ts";
import { readStdinText } from "../../shared/core/text-file.ts";
import { UsageError } from "../core/exit.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";

/** Joins the arguments with spaces. A single `-` reads stdin instead. */
export async function textArgument(words: readonly string[]): Promise<string> {
  const text = words.length === 1 && words[0] === "-" ? await readStdin() : words.join(" ");
  if (text !== "") return text;
  throw new UsageError("the message is empty", {
    next: "pass the text as an argument, or use - to read it from stdin",
  });
}

async function readStdin(): Promise<string> {
  return (await readStdinText()).replace(/\r?\n$/, "");
}

/** `to` holds the fields that name the recipient in JSON output, and `label` names it in text output. */
export function printSent(out: Output, sent: Sent, to: Readonly<Record<string, string>>, label: string): void {
  const { id, stream, seq, duplicate, audience, waitsFor } = sent;
  // `cotal task` identifies a request by its sequence number.
  const request = sent.kind === "ask" ? `request ${seq}, ` : "";
  out.item(
    { kind: "sent", id, ...to, stream, seq, duplicate, audience, ...(waitsFor === undefined ? {} : { waitsFor }) },
    `Sent to ${oneLine(label)} (${request}id ${id}). ${describeAudience(sent)}`,
  );
}
