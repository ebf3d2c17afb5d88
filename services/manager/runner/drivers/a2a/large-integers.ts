/** Keeps the digits of large integers in a server's replies, which the A2A SDK's parser would round. */
import { quoteLargeIntegers } from "../../../../../shared/core/contract/large-numbers.ts";

/** Use it only for calls. It would change the content of a file. */
export function keepingDigits(send: typeof fetch): typeof fetch {
  return async (input, init) => {
    const response = await send(input, init);
    if (response.body === null) return response;
    const text = response.body.pipeThrough(new TextDecoderStream()).pipeThrough(quoteInLines());
    return new Response(text.pipeThrough(new TextEncoderStream()), response);
  };
}

/** No string or number contains a line break, so this works for a JSON document and for server-sent events. */
function quoteInLines(): TransformStream<string, string> {
  let partial = "";
  return new TransformStream({
    transform: (chunk, output) => {
      const end = Math.max(chunk.lastIndexOf("\n"), chunk.lastIndexOf("\r")) + 1;
      if (end > 0) {
        output.enqueue(quoteEachLine(partial + chunk.slice(0, end)));
        partial = "";
      }
      partial += chunk.slice(end);
    },
    flush: (output) => output.enqueue(quoteLargeIntegers(partial)),
  });
}

/** A comment between events can have an unmatched quote, which must not affect the next line. */
const quoteEachLine = (lines: string): string => lines.replaceAll(/[^\r\n]+/g, (line) => quoteLargeIntegers(line));
