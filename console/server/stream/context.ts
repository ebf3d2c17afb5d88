/** What a topic's source is given. */
import type { Login } from "../logins.ts";

export type SourceContext = {
  readonly login: Login;
  /** Makes the source read soon. */
  readonly onEvent: () => void;
  /** Aborts when no page watches the topic any more. */
  readonly signal: AbortSignal;
};
