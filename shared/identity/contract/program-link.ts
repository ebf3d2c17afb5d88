/**
 * What an `agent: program` and its runner tell each other, on a Unix socket with one word per line. Programs bring their
 * own copy of the SDK, so only add words, and ignore those that you do not know.
 */

/** Names the socket. */
export const RUNNER_SOCKET_VARIABLE = "COTAL_RUNNER_SOCKET";
/** The fields of the session's option `launch`. */
export const LAUNCH_VARIABLES = { id: "COTAL_LAUNCH_ID", directory: "COTAL_LAUNCH_DIRECTORY" } as const;

export const FromProgram = {
  /** The session has begun to fetch its role's requests. */
  TakesRole: "takes-role",
  /** The answer to `Drain`: the session has handled all that it had received. */
  Drained: "drained",
} as const;

export const FromRunner = {
  /** Take no more role requests, and finish the others. */
  Drain: "drain",
  /** The drain's time is up. Return the unfinished role requests to the queue. */
  Release: "release",
} as const;
