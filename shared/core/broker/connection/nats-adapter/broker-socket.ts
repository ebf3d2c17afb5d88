/**
 * One socket to the broker, while a handover operates it instead of nats.js.
 *
 * It repeats what `ProtocolHandler` does in `dial`, `sendConnect` and `processError`, and works with both `NodeTransport`
 * and the browser's `WsTransport`. Compare it with those after an upgrade of nats.js.
 */
import {
  type Auth,
  Connect,
  Kind,
  type NatsConnection,
  Parser,
  type ParserEvent,
  PermissionViolationError,
  ProtocolHandler,
  type ServerInfo,
  deferred as natsDeferred,
} from "@nats-io/transport-node";
import { ErrorCode, notExecuted } from "../../../contract/errors.ts";
import { emitWarning } from "../../../process-warning.ts";
import {
  type SocketTransport,
  destroyTransport,
  protocolOf,
  reconnectWhen,
  transportOf,
  writeBuffered,
} from "./protocol.ts";

/** Unlike an authenticator of nats.js, it cannot be asynchronous. */
export type Authenticate = (nonce?: string) => Auth;

/** The parsers of the sockets that are read here. nats.js reads a socket that it has opened, until `borrow`. */
const parsers = new WeakMap<SocketTransport, Parser>();

const textOf = ({ data }: ParserEvent): string => new TextDecoder().decode(data);

/** The broker puts an error's text in single quotes. */
const errorOf = (event: ParserEvent): Error => ProtocolHandler.toError(textOf(event).replace(/^'(.*)'$/, "$1"));

export class BrokerSocket {
  readonly transport: SocketTransport;
  /** What the broker has sent, and nats.js has not seen. */
  readonly received: ParserEvent[] = [];
  readonly #parser: Parser;
  readonly #write: (frame: Uint8Array) => void;
  /** For each unanswered ping, in order: what to do with its pong. */
  readonly #onPongs: ((pong: ParserEvent) => void)[] = [];
  readonly #greeting = Promise.withResolvers<ParserEvent>();
  readonly #closed = Promise.withResolvers<void>();
  /** A browser's transport can report its close while its `isClosed` is still false. */
  #hasReportedClose = false;
  /** What nats.js has written since `borrow`. */
  readonly #unsent: Uint8Array[] = [];

  private constructor(transport: SocketTransport, parser: Parser) {
    this.transport = transport;
    this.#parser = parser;
    this.#write = transport.send.bind(transport);
    parser.dispatcher = { push: (event) => this.#receive(event as ParserEvent) };
    transport.closedNotification = {
      resolve: () => {
        this.#hasReportedClose = true;
        this.#closed.resolve();
      },
    };
  }

  /** Creates an unconnected socket of the kind that `nc` uses. */
  static create(nc: NatsConnection): BrokerSocket {
    const transport = protocolOf(nc).transportFactory.factory?.() as SocketTransport;
    return new BrokerSocket(transport, new Parser(protocolOf(nc)));
  }

  /** Takes the socket of `nc`. Until `attach`, nats.js receives nothing, and what it writes is held back. */
  static borrow(nc: NatsConnection): BrokerSocket {
    const [protocol, transport] = [protocolOf(nc), transportOf(nc)];
    writeBuffered(nc);
    const parser = parsers.get(transport);
    if (parser === undefined) void reconnectWhen(nc, transport.closed());
    const socket = new BrokerSocket(transport, parser ?? protocol.parser);
    if (parser === undefined) socket.#takeOverReading();
    for (const _ of protocol.pongs) socket.#onPongs.push((pong) => socket.received.push(pong));
    transport.send = (frame) => void socket.#unsent.push(frame);
    // A program may publish and then close without a flush.
    transport.close = (error) => {
      socket.releaseWrites(socket);
      return transport.close(error);
    };
    return socket;
  }

  /** Connects to the server that `nc` is using, and returns its greeting. */
  async logIn(nc: NatsConnection, authenticate: Authenticate): Promise<ServerInfo> {
    const { server, options } = protocolOf(nc);
    const address = transportOf(nc).socket?.remoteAddress;
    const resolved = server.resolves?.find(({ hostname }) => hostname === address);
    await this.#unlessClosed(this.transport.connect(resolved ?? server, options));
    void this.#read();
    const info = JSON.parse(textOf(await this.#unlessClosed(this.#greeting.promise))) as ServerInfo;
    const login = new Connect(this.transport, options, authenticate(info.nonce));
    if (info.headers === true) {
      login.headers = true;
      login.no_responders = true;
    }
    await this.execute([`CONNECT ${JSON.stringify(login)}`]);
    return info;
  }

  /** Sends protocol lines, and resolves once the broker has processed them and everything before them. */
  execute(lines: readonly string[]): Promise<unknown> {
    const pong = new Promise((resolve) => this.#onPongs.push(resolve));
    this.#writeLines([...lines, "PING"]);
    return this.#unlessClosed(pong);
  }

  /** Sends the writes that were held back on `target`, and holds back no more. */
  releaseWrites(target: BrokerSocket): void {
    Reflect.deleteProperty(this.transport, "send");
    Reflect.deleteProperty(this.transport, "close");
    for (const frame of this.#unsent.splice(0)) target.#write(frame);
  }

  /** Makes this the socket of `nc`. `onClosed` is the `closedNotification` on which nats.js is waiting. */
  attach(nc: NatsConnection, onClosed: SocketTransport["closedNotification"]): void {
    const protocol = protocolOf(nc);
    protocol.transport = this.transport;
    this.transport.closedNotification = onClosed;
    if (this.#hasReportedClose || this.transport.isClosed) onClosed.resolve(this.transport.closeError);
    // nats.js would take the answer to one of our pings for the answer to its own.
    else if (this.#onPongs.length > 0) this.destroy();
    else this.#parser.dispatcher = protocol;
  }

  destroy(): void {
    destroyTransport(this.transport);
  }

  /** Also cancels a login. Do not use it after `attach`, because nats.js would not notice. */
  discard(): void {
    this.transport.discard();
    this.#closed.resolve();
  }

  /**
   * nats.js stops reading a socket that has been replaced, but one that stays open for replies must answer the broker's
   * pings. A new `signal` leaves the reader of nats.js waiting for the old one, which nothing resolves any more.
   */
  #takeOverReading(): void {
    this.transport.signal = natsDeferred<void>();
    void this.#read();
  }

  async #read(): Promise<void> {
    parsers.set(this.transport, this.#parser);
    try {
      for await (const bytes of this.transport) this.#parser.parse(bytes);
    } catch (error) {
      this.#abandon(error);
    }
  }

  /** After the parser has thrown, the position in the byte stream is lost. */
  #abandon(error: unknown): void {
    // The parser's message quotes received bytes, which may be secret.
    const stack = error instanceof Error ? error.stack?.replace(error.message, "") : undefined;
    emitWarning("Closing a broker connection's socket, because handling a received message failed", {
      code: "COTAL_READER_FAILED",
      detail: stack ?? "The cause is unknown.",
    });
    this.destroy();
  }

  #receive(event: ParserEvent): void {
    if (event.kind === Kind.INFO) this.#greeting.resolve(event);
    if (event.kind === Kind.PING) this.#writeLines(["PONG"]);
    else if (event.kind === Kind.PONG) this.#onPongs.shift()?.(event);
    else this.received.push(event);
  }

  #writeLines(lines: readonly string[]): void {
    this.#write(new TextEncoder().encode(`${lines.join("\r\n")}\r\n`));
  }

  #unlessClosed<T>(result: Promise<T>): Promise<T> {
    const failure = this.#closed.promise.then(() => {
      throw this.#reasonForClose();
    });
    return Promise.race([result, failure]);
  }

  #reasonForClose(): Error {
    const errors = this.received.filter(({ kind }) => kind === Kind.ERR).map(errorOf);
    // The broker keeps a connection open after a permission violation.
    const fatal = errors.findLast((error) => !(error instanceof PermissionViolationError));
    return fatal ?? notExecuted(ErrorCode.Unavailable, "the broker closed the connection");
  }
}
