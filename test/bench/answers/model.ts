/** Asks the model at the OpenAI-compatible endpoint that the environment names. */

export type ChatMessage = { readonly role: "user" | "assistant"; readonly content: string };
export type Completion = { readonly text: string; readonly promptTokens: number };

export const MODEL_VARIABLES = ["MODEL_URL", "MODEL_NAME", "MODEL_KEY"];
/** Enough for a sentence. A small model often goes on for much longer. */
const MAX_OUTPUT_TOKENS = 32;

export async function complete(messages: readonly ChatMessage[]): Promise<Completion> {
  const { MODEL_URL: url, MODEL_NAME: model, MODEL_KEY: key = "none" } = process.env;
  if (!url || !model) throw new Error("set MODEL_URL and MODEL_NAME, as docs/development/testing.md describes");
  const response = await fetch(`${url}/chat/completions`, {
    method: "POST",
    headers: { "content-type": "application/json", authorization: `Bearer ${key}` },
    body: JSON.stringify({ model, messages, temperature: 0, max_tokens: MAX_OUTPUT_TOKENS }),
  });
  if (!response.ok) throw new Error(`the model's endpoint answered ${response.status}: ${await response.text()}`);
  const { choices, usage } = await response.json();
  return { text: choices[0].message.content, promptTokens: usage.prompt_tokens };
}
