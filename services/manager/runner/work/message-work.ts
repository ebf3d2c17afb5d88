/** What a turn does around its prompt if its message has files, or is a tracked request. */
import { retry } from "../../../../shared/core/async/retry.ts";
import { isCode } from "../../../../shared/core/broker/errors.ts";
import { ErrorCode, isUnreachable, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { callRequestCommand } from "../../../../shared/requests/client/link.ts";
import type { ReceivedMessage, RequestWork } from "../../../../shared/requests/client/work.ts";
import { isOpenState } from "../../../../shared/requests/contract/requests.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { RunnerContext } from "../context.ts";
import type { AttachedFile } from "../control/protocol.ts";
import type { OutputListener, PlainMessage } from "../drivers/driver.ts";
import { withFields } from "../prompts/prompts.ts";
import { downloadFiles } from "../prompts/received-files.ts";
import type { Input } from "../store.ts";
import { TrackedAnswer } from "./tracked-answer.ts";

type Context = RunnerContext & { readonly session: Session };

const PROGRESS_MS = 1000;

/** Unlike `requests.begin`, this does not record that the agent works on the request. */
export async function hasRequestEnded({ call }: Session, { id, from }: ReceivedMessage): Promise<boolean> {
  try {
    const { state } = await callRequestCommand(call, { op: "check", sender: from.id, messageId: id });
    return !isOpenState(state);
  } catch (thrown) {
    // The request is no longer stored, or this agent may no longer answer it.
    if (isCode(thrown, ErrorCode.NotFound)) return true;
    throw thrown;
  }
}

export class MessageWork {
  files: readonly AttachedFile[] = [];
  /** Set for a tracked request. */
  readonly answer: TrackedAnswer | undefined;

  readonly #context: Context;
  readonly #input: Input;
  readonly #preparing = new AbortController();
  #work: RequestWork | undefined;
  #progress: NodeJS.Timeout | undefined;
  #fileError: string | undefined;
  #isInPassage = false;

  static isNeeded({ request, files }: Input): boolean {
    return request?.tracked !== undefined || files !== undefined;
  }

  constructor(context: Context, input: Input) {
    const { request } = input;
    this.#context = context;
    this.#input = input;
    this.answer = request?.tracked && new TrackedAnswer(context, request, request.tracked);
  }

  /** Returns why the request must fail, if it must. `onUnneeded` is called if it is cancelled or has ended. */
  async prepare(onUnneeded: () => void): Promise<string | undefined> {
    const { session, timings } = this.#context;
    const { request } = this.#input;
    if (request?.tracked !== undefined) {
      this.#work = await session.requests.begin({
        id: request.id,
        from: { id: request.from },
        expiresAt: request.tracked.expiresAt,
        ownExpiresAt: request.tracked.ownExpiresAt,
      });
      if (this.#work.signal.aborted) {
        onUnneeded();
        return undefined;
      }
      this.#work.signal.addEventListener("abort", onUnneeded);
      // The runner has its own limits for a turn that hangs, so a running turn always counts as progress.
      this.#progress = setInterval(() => this.#work?.write(""), PROGRESS_MS);
    }
    const { signal } = this.#preparing;
    try {
      // The files of an ordinary message may be stored elsewhere, so its turn goes ahead without them.
      const policy = { retryIf: isUnreachable, delay: timings.retryMs, signal, attempts: this.answer ? Infinity : 1 };
      this.files = await retry(policy, () => downloadFiles(this.#context, this.#input, signal));
    } catch (thrown) {
      this.#fileError = `its files cannot be fetched: ${toCotalError(thrown).message}`;
    }
    return this.answer && this.#fileError;
  }

  stopPreparing(): void {
    this.#preparing.abort();
  }

  whyUnneeded(): string | undefined {
    return this.#work?.signal.aborted === true ? toCotalError(this.#work.signal.reason).message : undefined;
  }

  get filesWithTypes(): PlainMessage["files"] {
    return this.files.map((file, index) => ({ ...file, mediaType: this.#input.files?.[index]?.mediaType }));
  }

  /** The message's lines for the prompt. */
  lines(): string[] {
    const attachedFiles = this.files.length === 0 ? undefined : this.files;
    return withFields(this.#input.lines, { ...this.answer?.promptFields(), attachedFiles, fileError: this.#fileError });
  }

  /** Streams the latest passage that is not blank, because that becomes the answer. */
  get listener(): OutputListener {
    return {
      text: (text) => {
        if (this.#isInPassage) return this.#work?.write(text);
        if (text.trim() === "") return;
        this.#isInPassage = true;
        this.#work?.restart();
        this.#work?.write(text.trimStart());
      },
      endPassage: () => void (this.#isInPassage = false),
      file: this.answer?.files.add,
      value: this.answer?.setValue,
      parts: this.answer?.setParts,
    };
  }

  /** `isAnswered` says that a reply has ended the request, and has reported its usage. */
  end(isAnswered: boolean): void {
    const { session } = this.#context;
    const { id: messageId = "", from: sender = "", tracked } = this.#input.request ?? {};
    const usage = isAnswered ? undefined : tracked?.usage;
    // If this fails and no reply follows, the request's result says that its usage is unreported.
    if (usage !== undefined)
      callRequestCommand(session.call, { op: "check", sender, messageId, usage }).catch(() => undefined);
    clearInterval(this.#progress);
    this.#work?.end();
    this.answer?.cleanUp();
  }
}
