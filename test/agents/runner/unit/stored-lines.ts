/** Writes prompts from messages in their stored form, as a runner does after a restart. */
import { messageIn } from "../../../../services/manager/runner/prompts/message.ts";
import { writePrompt as write } from "../../../../services/manager/runner/prompts/prompt-format.ts";
import { jsonLine, textPieces } from "../../../../shared/mcp/format.ts";

export const textLines = (header: object, text: string) => Array.from(textPieces(header, text), jsonLine);

function messagesIn(lines: string[]) {
  const ends = lines.flatMap((line, index) => (JSON.parse(line).continues ? [] : index + 1));
  return ends.map((end, index) => messageIn(lines.slice(ends[index - 1] ?? 0, end)));
}

export const writePrompt = (sections: { heading: string; lines: string[] }[], reader) =>
  write(
    sections.map(({ heading, lines }) => ({ heading, messages: messagesIn(lines) })),
    reader,
  );
