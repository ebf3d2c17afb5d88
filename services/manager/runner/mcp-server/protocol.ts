/** What `main.ts` asks its runner. Each connection has one line of JSON, and one reply. Closing it withdraws the question. */

/** Without `call`, it asks for the server's settings. With a `tools/call` message as text, it asks whether that may run. */
export type ServerQuestion = { readonly server: string; readonly call?: string | undefined };

/** `refusal` is for the model. */
export type CallVerdict = { readonly allow: true } | { readonly allow: false; readonly refusal: string };
