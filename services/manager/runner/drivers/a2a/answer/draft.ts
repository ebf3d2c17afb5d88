/** The unfinished answer, as the sender sees it. */
import type { OutputListener } from "../../driver.ts";

export type TextListener = Pick<OutputListener, "text" | "endPassage">;

export class Draft {
  readonly #listener: TextListener | undefined;
  #shown = "";

  /** Without a listener, nothing is shown. */
  constructor(listener?: TextListener) {
    this.#listener = listener;
  }

  /** Sends only what is new, unless `text` does not continue what is shown. */
  replace(text: string): void {
    if (text === "") return;
    if (!text.startsWith(this.#shown)) this.restart();
    this.append(text.slice(this.#shown.length));
  }

  append(text: string): void {
    this.#shown += text;
    if (text !== "") this.#listener?.text(text);
  }

  restart(): void {
    this.#listener?.endPassage();
    this.#shown = "";
  }
}
