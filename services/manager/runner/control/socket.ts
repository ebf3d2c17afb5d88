/**
 * Both ends of the control socket, a Unix socket on which an agent's runner serves the manager, one JSON value per
 * line. Only the manager's OS user can open it, so its messages are not validated.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { type Socket, connect, createServer } from "node:net";
import { splitLines } from "../../../../shared/core/async/split-lines.ts";
import { CotalError, ErrorCode, Outcome, notExecuted, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { restrict } from "../files.ts";
import type { ControlReply, ControlRequest, Failure, OsUser } from "./protocol.ts";

/** Unsent bytes at which a reader counts as too slow. */
const MAX_BACKLOG_BYTES = 1024 * 1024;

export type ReplyStream<T> = {
  readonly send: (value: T) => void;
  readonly isBehind: () => boolean;
  readonly onDrain: (listener: () => void) => void;
  /** Aborted when the reader disconnects. */
  readonly signal: AbortSignal;
};

export function toFailure(thrown: unknown): Failure {
  const { code, message, next } = toCotalError(thrown);
  return { code, message, next };
}

export const fromFailure = ({ code, message, next }: Failure): CotalError => notExecuted(code, message, next);

/** Listens on a socket that only this user, and `user` if given, can open. `ended` closes it and its connections. */
export async function listen(
  path: string,
  user: OsUser | undefined,
  accept: (socket: Socket) => void,
  ended?: AbortSignal,
): Promise<void> {
  ended?.throwIfAborted();
  const connections = new Set<Socket>();
  const onConnection = (socket: Socket): void => {
    connections.add(socket);
    accept(socket.on("error", () => socket.destroy()).on("close", () => connections.delete(socket)));
  };
  // The shared process finds out from the asynchronous context whose code has thrown.
  const server = createServer(AsyncLocalStorage.bind(onConnection));
  ended?.addEventListener("abort", () => {
    server.close();
    for (const socket of connections) socket.destroy();
  });
  server.listen(path);
  restrict(path, user, 0o600);
  await once(server, "listening");
}

export function serveControl(
  path: string,
  handle: (request: ControlRequest, replies: ReplyStream<unknown>) => Promise<void>,
  ended: AbortSignal,
): Promise<void> {
  const serve = async (socket: Socket): Promise<void> => {
    const closed = new AbortController();
    socket.on("close", () => closed.abort());
    const write = (reply: ControlReply): void => void socket.write(`${JSON.stringify(reply)}\n`);
    for await (const received of jsonLines<ControlRequest>(socket)) {
      handle(received, {
        send: (value) => write({ value }),
        isBehind: () => socket.writableLength > MAX_BACKLOG_BYTES,
        onDrain: (listener) => socket.on("drain", listener),
        signal: closed.signal,
      }).catch((thrown: unknown) => write({ error: toFailure(thrown) }));
    }
  };
  return listen(path, undefined, (socket) => void serve(socket).catch(() => socket.destroy()), ended);
}

/** Yields the replies to a request until `signal` is aborted. Throws `unavailable` when the runner is gone. */
export async function* request<T>(path: string, sent: ControlRequest, signal?: AbortSignal): AsyncGenerator<T, void> {
  const isAborted = (): boolean => signal?.aborted === true;
  if (isAborted()) return;
  const socket = connect(path);
  const close = (): void => void socket.destroy();
  signal?.addEventListener("abort", close);
  let cause: unknown;
  try {
    socket.write(`${JSON.stringify(sent)}\n`);
    for await (const { value, error } of jsonLines<ControlReply>(socket)) {
      if (error !== undefined) throw fromFailure(error);
      yield value as T;
    }
  } catch (thrown) {
    if (thrown instanceof CotalError) throw thrown;
    cause = thrown;
  } finally {
    signal?.removeEventListener("abort", close);
    close();
  }
  if (isAborted()) return;
  throw new CotalError(ErrorCode.Unavailable, "the agent is not running", {
    outcome: Outcome.Unknown,
    next: "check its state with cotal ps",
    cause,
  });
}

async function* jsonLines<T>(socket: Socket): AsyncGenerator<T, void> {
  for await (const line of splitLines(socket)) yield JSON.parse(line) as T;
}
