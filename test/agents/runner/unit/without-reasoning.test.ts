/** Reasoning at the start of a model's text. */
import { expect, test } from "vitest";
import { ReasoningStreams, withoutReasoning } from "../../../../services/manager/runner/answers/without-reasoning.ts";

/** Returns the passages that a sender sees if the text arrives in chunks of this size. */
function stream(text: string, size: number, streams = new ReasoningStreams()): string[] {
  const passages = [""];
  const listener = streams.filter({
    text: (chunk) => passages.push(passages.pop() + chunk),
    endPassage: () => passages.push(""),
  });
  for (let at = 0; at < text.length; at += size) listener.text(text.slice(at, at + size));
  return passages.map((passage) => passage.trim()).filter(Boolean);
}

test.each([
  "<think>Hm.</think>Hello",
  " \n<THINK>\nHm, <b>or</b> </thinking>?\n</THINK>\n\nHello",
  "<thinking>Hm.</thinking> <think></think>Hello",
  '<seed:think effort="low">Hm.</seed:think>Hello',
  `<think>${"Hm. ".repeat(1000)}</think>Hello`,
  "[THINK]Hm.[/THINK]Hello",
  "◁think▷Hm.◁/think▷Hello",
  "<|channel|>analysis<|message|>Hm.<|end|><|start|>assistant<|channel|>final<|message|>Hello",
])("only the answer of text %# is sent and streamed", (text) => {
  expect([withoutReasoning(text, false), withoutReasoning(text, true)]).toEqual(["Hello", "Hello"]);
  for (const size of [1, 3, 7, text.length]) expect(stream(text, size)).toEqual(["Hello"]);
});

test("reasoning that is never closed lasts to the end", () => {
  expect([withoutReasoning("<think>Hm, so", false), stream("<think>Hm, so", 2)]).toEqual(["", []]);
});

test.each([
  "Models write <think>thoughts</think> first.",
  "It ends with </think> and a line break.",
  "It ends with `</think>`.",
  "Like this:\n```\n</think>\n```",
  '{"text":"Done.</think>"}',
  "<b>Bold</b> and <thinker>",
  "<analysis>Sales rose.</analysis>",
  "[scripted] Hello",
])("%j is kept whole", (text) => {
  expect(withoutReasoning(text, false)).toBe(text);
  for (const size of [1, text.length]) expect(stream(text, size)).toEqual([text]);
});

test("a text that only starts like a tag is kept", () => {
  expect(["<", "<thin", "<3"].map((text) => withoutReasoning(text, false))).toEqual(["<", "<thin", "<3"]);
});

test.each(["Hm.\n</think>\n\nHello", "Hm</think>Hello", "Hm. </think> Hello"])(
  "the closing tag of %j ends reasoning, which later streams then hold back",
  (text) => {
    const streams = new ReasoningStreams();
    expect([withoutReasoning(text, false), withoutReasoning(text, true)]).toEqual(["Hello", text]);
    expect(stream(text, 1, streams).at(-1)).toBe("Hello");
    expect(stream(text, 1, streams)).toEqual(["Hello"]);
  },
);
