/**
 * Streams a draft, which is an answer that is still being written.
 *
 * The writer never waits for a reader, and a reader holds only the current text. A reader that starts late or misses an
 * update asks for all of it again.
 */
import { generateNonce } from "../../core/contract/principals.ts";
import { pooledRandom } from "../../core/random.ts";
import { MAX_DRAFT_LENGTH, type RequestUpdate } from "../contract/requests.ts";

type TextUpdate = Extract<RequestUpdate, { kind: "text" }>;

/** A change of the answer that is being written. */
export type TextChange = {
  /** All of the current text. */
  readonly text: string;
  /** What was appended since the previous change. After a restart, it is all of the text. */
  readonly added: string;
  /** True if the earlier text is void, because the agent has started again, as after a retry or a tool call. */
  readonly isRestart: boolean;
};

/**
 * Text that is written within this time of the last update waits for the next one. The first text waits as long, unless a
 * reader has asked for it, so that a quick answer that nobody streams has no updates.
 */
const UPDATE_INTERVAL_MS = 40;
const MAX_UPDATE_LENGTH = 16 * 1024;
const random = pooledRandom();

/** Leaves out the first half of a character at the end, whose second half may follow. Any other half becomes U+FFFD. */
const wholeCharacters = (text: string): string =>
  (/[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(0, -1) : text).toWellFormed();

export class DraftWriter {
  readonly #id: string;
  readonly #send: (update: TextUpdate) => void;
  #draft = generateNonce(random);
  #text = "";
  #sentLength = 0;
  #hasStarted = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(id: string, send: (update: TextUpdate) => void) {
    this.#id = id;
    this.#send = send;
  }

  write(text: string): void {
    this.#text += text.slice(0, MAX_DRAFT_LENGTH - this.#text.length);
    if (this.#hasStarted) return this.#flush();
    if (this.#text !== "" && this.#timer === undefined) this.#flushLater();
  }

  restart(): void {
    this.#draft = generateNonce(random);
    this.#text = "";
    this.#sentLength = 0;
  }

  resend(): void {
    this.#hasStarted = true;
    this.#sentLength = 0;
    this.#flush();
  }

  /** The stored answer has the text that has not been sent. */
  stop(): void {
    clearTimeout(this.#timer);
  }

  #flush(): void {
    if (this.#timer !== undefined) return;
    const offset = this.#sentLength;
    const text = wholeCharacters(this.#text.slice(offset, offset + MAX_UPDATE_LENGTH));
    if (text === "") return;
    this.#sentLength += text.length;
    this.#send({ kind: "text", id: this.#id, draft: this.#draft, offset, text });
    this.#flushLater();
  }

  #flushLater(): void {
    this.#timer = setTimeout(() => {
      this.#hasStarted = true;
      this.#timer = undefined;
      this.#flush();
    }, UPDATE_INTERVAL_MS);
  }
}

export class DraftReader {
  #current = { draft: "", text: "" };
  #taken = this.#current;

  /** Returns false if text before this update is missing. */
  receive({ draft, offset, text }: TextUpdate): boolean {
    const known = draft === this.#current.draft ? this.#current.text : "";
    if (offset > known.length) return false;
    // Other clients can end an update inside a character, so its first half is stored unchanged.
    this.#current = { draft, text: (known + text.slice(known.length - offset)).slice(0, MAX_DRAFT_LENGTH) };
    return true;
  }

  /** Takes the stored answer as the last text. An agent may have trimmed it. */
  finish(stored: string): void {
    const answer = stored.toWellFormed();
    const { draft, text } = this.#taken;
    if (answer === text.trim()) this.#current = this.#taken;
    else this.#current = { draft: answer.startsWith(text) ? draft : `${draft} replaced`, text: answer };
  }

  /** Returns what has changed since the last call, if anything has. */
  take(): TextChange | undefined {
    const before = this.#taken;
    const text = wholeCharacters(this.#current.text);
    this.#taken = { draft: this.#current.draft, text };
    const isRestart = before.draft !== this.#current.draft && before.text !== "";
    const added = isRestart ? text : text.slice(before.text.length);
    return isRestart || added !== "" ? { text, added, isRestart } : undefined;
  }
}
