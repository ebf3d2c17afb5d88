/**
 * One side of a session: ordered frames over two core NATS subjects, with flow control (§13.6).
 *
 * Invariants
 * 1. At most `window` frames are sent and not yet consumed, so neither side buffers more than that.
 * 2. Nothing is resent. A missing frame, a silent peer or a closed connection ends the stream as `disconnected`.
 */
import type { Connection } from "../../core/broker/connection/connection.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { isObject } from "../../core/contract/json.ts";
import { parseJsonKeepingDigits } from "../../core/contract/large-numbers.ts";
import { ControlFrame, type EndReason } from "../contract/sessions.ts";
import type { z } from "zod";

export type StreamEnd = EndReason | "disconnected";

export type StreamOptions<In> = {
  /** Must not reconnect. The stream closes it. */
  readonly connection: Connection;
  readonly sendOn: string;
  readonly receiveOn: string;
  readonly incoming: z.ZodType<In>;
  readonly window: number;
};

const HEARTBEAT_MS = 1000;
/** Counted in our own heartbeats, so that a pause of this process is not blamed on the peer. */
const MAX_SILENT_HEARTBEATS = 15;
const FLUSH_MS = 300;

export class FrameStream<In, Out extends object> {
  readonly #options: StreamOptions<In>;
  readonly #queue: In[] = [];
  readonly #ending = new AbortController();
  readonly #closed = Promise.withResolvers<StreamEnd>();
  readonly #heartbeat: NodeJS.Timeout;
  #changed = Promise.withResolvers<void>();
  #sent = 0;
  #acknowledged = 0;
  #consumed = 0;
  #silentHeartbeats = 0;
  #hasPeer = false;
  /** Aborts when the stream ends. */
  readonly signal: AbortSignal = this.#ending.signal;
  /** Resolves once the connection is closed too. */
  readonly closed: Promise<StreamEnd> = this.#closed.promise;

  constructor(options: StreamOptions<In>) {
    const { connection, receiveOn } = options;
    this.#options = options;
    connection.nc.subscribe(receiveOn, {
      callback: (error, message) =>
        error === null ? this.#receive(parseJsonKeepingDigits(message.data)) : this.end("disconnected"),
    });
    void connection.closed.then(() => this.end("disconnected"));
    this.#heartbeat = setInterval(() => {
      if (++this.#silentHeartbeats > MAX_SILENT_HEARTBEATS) this.end("disconnected");
      else this.#acknowledge();
    }, HEARTBEAT_MS);
    this.#acknowledge();
  }

  /** How many frames may be sent now. It is 0 until the peer is known to be subscribed. */
  get capacity(): number {
    return this.#hasPeer ? this.#options.window - (this.#sent - this.#acknowledged) : 0;
  }

  /** Returns `false` if the stream ends before anything has arrived from the peer. */
  async untilPeerJoins(): Promise<boolean> {
    while (!this.signal.aborted && !this.#hasPeer) await this.#changed.promise;
    return this.#hasPeer;
  }

  /** Also resolves when the stream ends. */
  async untilCapacity(frames: number): Promise<void> {
    while (!this.signal.aborted && this.capacity < frames) await this.#changed.promise;
  }

  /** Sends all of the frames, or throws and sends none. */
  send(...frames: readonly Out[]): void {
    if (this.signal.aborted)
      throw notExecuted(ErrorCode.Unavailable, "the session is not connected", "try again once it has reconnected");
    if (this.capacity < frames.length)
      throw notExecuted(ErrorCode.ResourceExhausted, "too much input is pending", "send less at once");
    for (const frame of frames) this.#publish({ ...frame, seq: ++this.#sent });
  }

  /** Waits for capacity before each frame. Discards the rest if the stream ends. */
  async sendWhenPossible(...frames: readonly Out[]): Promise<void> {
    for (const frame of frames) {
      while (!this.signal.aborted && this.capacity < 1) await this.#changed.promise;
      if (!this.signal.aborted) this.send(frame);
    }
  }

  /** Yields every frame that arrived before the end. */
  async *frames(): AsyncGenerator<In, void> {
    while (this.#queue.length > 0 || !this.signal.aborted) {
      const frame = this.#queue.shift();
      if (frame === undefined) await this.#changed.promise;
      else {
        // Acknowledge eight times per window, so that the peer can keep sending.
        if (++this.#consumed % Math.ceil(this.#options.window / 8) === 0) this.#acknowledge();
        yield frame;
      }
    }
  }

  /** Ends the stream and tells the peer why, unless it is disconnected. Later calls do nothing. */
  end(reason: StreamEnd): void {
    if (this.signal.aborted) return;
    if (reason !== "disconnected") {
      // The ack lets the peer notice that the last frames were lost.
      this.#acknowledge();
      this.#publish({ k: "end", reason });
    }
    clearInterval(this.#heartbeat);
    this.#ending.abort();
    this.#notify();
    const done = (): void => this.#closed.resolve(reason);
    this.#options.connection.drain(FLUSH_MS).then(done, done);
  }

  /**
   * Ignores anything without a frame kind (`k`), because any client can make the broker send a reply to this subject.
   */
  #receive(json: unknown): void {
    if (this.signal.aborted || !isObject(json) || !("k" in json)) return;
    const received = this.#consumed + this.#queue.length;
    this.#silentHeartbeats = 0;
    if ("seq" in json) {
      const frame = this.#options.incoming.safeParse(json).data;
      if (frame === undefined || json["seq"] !== received + 1 || this.#queue.length >= this.#options.window)
        return this.end("disconnected");
      this.#queue.push(frame);
    } else {
      const frame = ControlFrame.safeParse(json).data;
      if (frame?.k === "end") return this.end(frame.reason);
      // An ack says how many frames the peer has sent, which reveals a lost frame even if no other follows it.
      if (frame?.sent !== received || frame.consumed > this.#sent) return this.end("disconnected");
      this.#acknowledged = frame.consumed;
    }
    if (!this.#hasPeer) this.#acknowledge();
    this.#hasPeer = true;
    this.#notify();
  }

  #acknowledge(): void {
    this.#publish({ k: "ack", consumed: this.#consumed, sent: this.#sent });
  }

  #publish(frame: ControlFrame | (Out & { seq: number })): void {
    const { connection, sendOn } = this.#options;
    if (!this.signal.aborted && !connection.nc.isClosed()) connection.nc.publish(sendOn, JSON.stringify(frame));
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}
