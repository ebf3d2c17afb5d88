/**
 * Drives any program in a pseudo-terminal. A prompt is typed in, and the turn ends when the output has stopped.
 *
 * Invariants
 * 1. The screen is checked before the text is typed, and again before Enter. Neither is sent while the program asks a
 *    question or a person has typed part of a line.
 * 2. While a question is open, the agent is `waiting`, and no turn starts or ends.
 */
import { createRequire } from "node:module";
import type * as Pty from "@lydell/node-pty";
import { pause } from "../../../../../shared/core/async/wait.ts";
import { toCotalError } from "../../../../../shared/core/contract/errors.ts";
import type { RunnerContext } from "../../context.ts";
import { markDescendants } from "../../descendants.ts";
import { outputRecorder } from "../../transcript.ts";
import { type Exit, superviseProgram } from "../child.ts";
import type { BackgroundListener, Driver } from "../driver.ts";
import { TerminalInput } from "./input.ts";
import { INITIAL_SIZE, type Screen, emulateScreen } from "./screen.ts";
import { typedForm } from "./text.ts";
import { readableDirectory } from "../../files.ts";

export type TerminalDriver = Driver & Pick<Screen, "attach" | "resize"> & { readonly write: (data: string) => void };

/** Some programs treat an Enter that arrives with the text as part of a paste. The delay also lets a question appear. */
const ENTER_DELAY_MS = { min: 50, max: 500 };
/** How soon after output or a key the screen is checked. A silent terminal is not checked. */
const INSPECT_MS = 100;
const MAX_QUESTION_LENGTH = 120;

// node-pty has a native addon that cannot be bundled.
const load = createRequire(import.meta.url);

export function openTerminal(context: RunnerContext): TerminalDriver {
  const { command, launch } = context;
  const env = { ...command.env, ...markDescendants() };
  const options = { ...INITIAL_SIZE, ...launch.user, name: "xterm-256color", cwd: launch.cwd, env };
  const pty = (load("@lydell/node-pty") as typeof Pty).spawn(command.file, [...command.args], options);
  const record = outputRecorder(context.transcript);
  const exited = new Promise<Exit>((resolve) => {
    pty.onExit(({ exitCode, signal = 0 }) => resolve(signal === 0 ? exitCode : `signal ${signal}`));
  });
  superviseProgram(
    context,
    pty.pid,
    exited.finally(() => record("\n")),
  );
  pty.onData(record);
  return new Terminal(context, pty);
}

class Terminal implements TerminalDriver {
  readonly attach: Screen["attach"];
  readonly resize: Screen["resize"];
  readonly #context: RunnerContext;
  readonly #screen: Screen;
  readonly #input: TerminalInput;
  /** When the terminal will have been silent for long enough. A program gets longer to show its first screen. */
  #quietAt: number;
  #turn: { readonly cancelled: AbortController; isEntered: boolean } | undefined;
  #timer: NodeJS.Timeout | undefined;
  #wake = new AbortController();
  #scheduler: BackgroundListener | undefined;
  /** Why the agent is waiting for a person. */
  #reason: string | undefined;

  constructor(context: RunnerContext, pty: Pty.IPty) {
    this.#context = context;
    this.#screen = emulateScreen(pty);
    ({ attach: this.attach, resize: this.resize } = this.#screen);
    this.#quietAt = performance.now() + 5 * context.timings.quietMs;
    this.#input = new TerminalInput((data) => {
      pty.write(data);
      this.#onActivity();
    });
    pty.onData((data) => {
      this.#input.onOutput(data);
      this.#onActivity();
    });
    // The scheduler sets the state too.
    context.status.watch(() => this.#showWaiting(), context.stopping);
  }

  readonly write = (data: string): void => this.#input.press(data);

  readonly onBackground = (listener: BackgroundListener): void => {
    this.#scheduler = listener;
    if (this.#reason !== undefined) listener.busy(true);
  };

  readonly cancel = (): void => {
    // Before its Enter, a turn has given the program nothing to interrupt.
    if (this.#turn?.isEntered !== false) this.#input.press("\x03");
    this.#turn?.cancelled.abort();
    this.#wake.abort();
  };

  readonly prompt: Driver["prompt"] = async (text) => {
    const { dir, launch, timings, stopping } = this.#context;
    const turn = { cancelled: new AbortController(), isEntered: false };
    const isOver = (): boolean => turn.cancelled.signal.aborted || stopping.aborted;
    const isFree = (): boolean => this.#input.question === undefined && !this.#input.hasDraft;
    this.#turn = turn;
    try {
      const line = typedForm(readableDirectory(dir, launch), text, launch.user);
      while (!turn.isEntered && !isOver()) {
        // A program that never goes quiet must still get its messages.
        await this.#waitUntil(isFree, isOver, 5 * timings.quietMs);
        if (isOver()) break;
        this.#input.type(line, this.#screen.acceptsPaste());
        await pause(Math.min(Math.max(timings.quietMs, ENTER_DELAY_MS.min), ENTER_DELAY_MS.max), turn.cancelled.signal);
        await this.#inspect();
        turn.isEntered = !isOver() && isFree() && this.#input.isTyped;
      }
      if (turn.isEntered) this.#input.enter();
      await this.#waitUntil(() => this.#input.question === undefined, isOver, Infinity);
      return { ended: "normally", text: "" };
    } catch (thrown) {
      return { ended: "with-error", message: toCotalError(thrown).message };
    } finally {
      this.#turn = undefined;
      this.#report();
    }
  };

  /** Waits until `isReady` holds and the terminal is quiet, or until `isReady` has held for `patienceMs`. */
  async #waitUntil(isReady: () => boolean, isOver: () => boolean, patienceMs: number): Promise<void> {
    let deadline = performance.now() + patienceMs;
    while (!isOver()) {
      await this.#inspect();
      const remainingMs = isReady() ? Math.min(deadline, this.#quietAt) - performance.now() : Infinity;
      if (remainingMs <= 0 || isOver()) return;
      this.#wake = new AbortController();
      await pause(remainingMs, this.#wake.signal);
      if (remainingMs === Infinity) deadline = performance.now() + patienceMs;
    }
  }

  #onActivity(): void {
    this.#quietAt = performance.now() + this.#context.timings.quietMs;
    if (this.#timer !== undefined) return;
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      void this.#inspect().then(() => this.#wake.abort());
    }, INSPECT_MS);
  }

  async #inspect(): Promise<void> {
    this.#input.inspect(await this.#screen.read());
    this.#report();
  }

  #report(): void {
    const { launch, status, transcript, stopping } = this.#context;
    const { question, hasDraft } = this.#input;
    const attach = `cotal attach ${launch.access.name}`;
    let reason: string | undefined;
    if (question !== undefined)
      reason = `its terminal asks "${transcript.clean(question, MAX_QUESTION_LENGTH)}"; answer with ${attach}`;
    else if (hasDraft && this.#turn?.isEntered === false)
      reason = `its terminal has a half-typed line; send or erase it with ${attach}`;
    if (reason === this.#reason || stopping.aborted) return;
    if (this.#reason === undefined) transcript.add("runner", `Waiting, because ${reason}`);
    this.#reason = reason;
    if (reason === undefined && status.get().state === "waiting")
      status.set({ state: this.#turn === undefined ? "idle" : "working", reason: undefined });
    this.#scheduler?.busy(reason !== undefined);
    this.#showWaiting();
  }

  #showWaiting(): void {
    const { status } = this.#context;
    const { state, reason } = status.get();
    const isShown = state === "waiting" && reason === this.#reason;
    if (this.#reason !== undefined && !isShown && ["idle", "working", "waiting"].includes(state))
      status.set({ state: "waiting", reason: this.#reason });
  }
}
