/** Tracks what a person and the runner have typed into a terminal, to decide whether the runner may type. */
import { stripVTControlCharacters } from "node:util";
import { CURSOR, type Question, findQuestion, isAtEmptyPrompt } from "./questions.ts";

const ERASE_LINE = "\x15";
const MAX_DRAFT_LENGTH = 4096;
/** One key, one paste, or one report that a viewer's terminal sends by itself. */
// oxlint-disable-next-line no-control-regex
const KEY = /\x1b\[200~[^\x1b]*|\x1b\[M...|\x1b\[[ -?]*[@-~]|\x1b[\]P][^\x07\x1b]*(?:\x07|\x1b\\)|\x1bO?.|./gsu;
/** Enter, Ctrl-C, Ctrl-D and Ctrl-U. */
const ENDS_LINE = new Set(["\r", "\n", "\x03", "\x04", ERASE_LINE]);
const BACKSPACE = new Set(["\b", "\x7f"]);
/** Up and Ctrl-P fill the line from the program's history. */
const RECALLS = new Set(["\x1b[A", "\x1bOA", "\x10"]);

export class TerminalInput {
  readonly #write: (data: string) => void;
  /** The runner's text, until Enter is sent. */
  #typed: string | undefined;
  /** Set when a person's key erased that text. A dialog ignores this, and shows the text again when it closes. */
  #isErased = false;
  #isTypedAtCursor = false;
  /** What a person has typed since their last Enter, and the question that was open when they began. */
  #draft = "";
  #draftAnswers: Question | undefined;
  /** A draft that the screen did not show. It was a shortcut, unless its echo is only late. */
  #unshownDraft = "";
  #hasOutputSinceKey = false;
  #question: Question | undefined;
  /** The question at which a person pressed Enter, until the program prints something new. */
  #answered: Question | undefined;

  constructor(write: (data: string) => void) {
    this.#write = write;
  }

  /** As of the last `inspect`. */
  get question(): string | undefined {
    return (this.#question ?? this.#draftAnswers)?.text;
  }

  get hasDraft(): boolean {
    return this.#draft !== "";
  }

  /** False if the runner's text was entered, or was erased for a person. */
  get isTyped(): boolean {
    return this.#typed !== undefined && !this.#isErased;
  }

  /** As a paste, the text cannot act as the shortcut keys of a dialog that has just opened. */
  type(text: string, asPaste: boolean): void {
    this.#isErased = false;
    this.#unshownDraft = "";
    if (this.#typed === text && this.#isTypedAtCursor) return;
    this.#eraseTyped();
    [this.#typed, this.#isErased] = [text, false];
    this.#write(asPaste ? `\x1b[200~${text}\x1b[201~` : text);
  }

  enter(): void {
    this.#typed = undefined;
    this.#write("\r");
  }

  /** Passes on a person's keys. */
  press(data: string): void {
    for (const key of data.match(KEY) ?? []) {
      const text = RECALLS.has(key) && this.#question === undefined ? "↑" : textOf(key);
      if (text === "" && !ENDS_LINE.has(key) && !BACKSPACE.has(key)) continue;
      this.#eraseTyped();
      this.#hasOutputSinceKey = false;
      if (this.#draft === "") this.#draftAnswers = this.#question;
      if (ENDS_LINE.has(key) && key !== ERASE_LINE) this.#answered = this.#question;
      if (BACKSPACE.has(key)) this.#setDraft(this.#draft.slice(0, -1));
      else this.#setDraft(text === "" ? "" : this.#draft + text);
    }
    this.#write(data);
  }

  onOutput(data: string): void {
    this.#hasOutputSinceKey = true;
    if (this.#answered !== undefined && !this.isTyped && /\S/.test(stripVTControlCharacters(data)))
      this.#answered = undefined;
  }

  inspect(screen: string): void {
    const typed = this.#typed === undefined ? undefined : patternOf(this.#typed);
    const rest = typed && screen.replace(typed, (match) => (match.includes(CURSOR) ? CURSOR : ""));
    this.#isTypedAtCursor = typed !== undefined && new RegExp(`${typed.source} ?\\0`).test(screen);
    const found = findQuestion(rest ?? screen);
    this.#question = found?.isAbove === true && found.text === this.#answered?.text ? undefined : found;
    if (this.#unshownDraft !== "" && screen.includes(this.#unshownDraft + CURSOR)) this.#setDraft(this.#unshownDraft);
    if (this.#draft === "" || !this.#hasOutputSinceKey) return;
    // A key can also choose an option or be a shortcut, which leaves no text to finish.
    const line = screen.split("\n").find((text) => text.includes(CURSOR)) ?? "";
    const isShown = (this.#draft.length > 2 ? screen : line).replace(CURSOR, "").includes(this.#draft);
    const isUsed =
      this.#draftAnswers === undefined
        ? isAtEmptyPrompt(screen) && !isShown
        : !line.includes(this.#draft + CURSOR) && !(isShown && line.includes(this.#draftAnswers.text));
    if (!isUsed) return;
    const unshown = this.#draftAnswers === undefined ? this.#draft : "";
    this.#setDraft("");
    this.#unshownDraft = unshown;
  }

  #setDraft(draft: string): void {
    this.#unshownDraft = "";
    this.#draft = draft.slice(-MAX_DRAFT_LENGTH);
    if (draft === "") this.#draftAnswers = undefined;
  }

  /** Not done as soon as a question opens, because erasing would also remove that question from the screen. */
  #eraseTyped(): void {
    if (this.isTyped) this.#write(ERASE_LINE);
    this.#isErased = true;
  }
}

/** Matches the text on a screen, however the program has wrapped it. */
function patternOf(text: string): RegExp {
  const characters = Array.from(text.replace(/\s/g, ""), (character) => character.replace(/[$(-+./?[-^{-}]/, "\\$&"));
  return new RegExp(characters.join("[\\s│┃\\0]*"), "g");
}

function textOf(key: string): string {
  if (key.startsWith("\x1b[200~")) return key.slice("\x1b[200~".length);
  return /^\P{Cc}$/u.test(key) ? key : "";
}
