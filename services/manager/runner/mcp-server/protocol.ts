/** What `main.ts` asks its runner. Each connection starts with one line of JSON. Closing it withdraws the question. */

export type ServerQuestion = {
  readonly server: string;
  /** The conversation for which the program has started the server, if it starts one for each. */
  readonly thread?: string | undefined;
  /** A `tools/call` message as text. The reply is a `CallVerdict`. */
  readonly call?: string | undefined;
  /** Makes the rest of the connection carry the messages of a server that has a `url`. */
  readonly isRelay?: boolean | undefined;
};

/** The reply to a question with neither field. The runner itself calls a server that has a `url`, and keeps its headers. */
export type ServerProgram = {
  readonly command?: string | undefined;
  readonly args?: string[] | undefined;
  readonly env?: Record<string, string> | undefined;
};

/** `call` is what the server gets. `refusal` is for the model. */
export type CallVerdict =
  | { readonly allow: true; readonly call: string }
  | { readonly allow: false; readonly refusal: string };
