/** The type of a session with a custom endpoint. `shared/delegation` implements it. */

/**
 * One side of a two-way stream of JSON messages. Read it with one `for await` loop, which ends when either side closes
 * the session. The loop throws if the session ends in any other way, or if the endpoint's function throws.
 */
export type EndpointSession = AsyncIterable<unknown> & {
  readonly id: string;
  /** Sends up to 32 KiB of JSON. Waits while the other side has 64 unread messages, and throws if the session has ended. */
  readonly send: (message: unknown) => Promise<void>;
  /** Aborted when the session ends. */
  readonly signal: AbortSignal;
  /** Ends the session for both sides. Each can still read the messages that it has received. */
  readonly close: () => Promise<void>;
};
