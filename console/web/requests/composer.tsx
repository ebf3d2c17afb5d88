/** Sends a request with its files. Sending an unchanged draft again after a failure cannot ask twice. */
import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import { isStorageFull, useSaved } from "../conversations/saved.ts";
import { call, post } from "../data/api.ts";
import { useAction } from "../data/live.ts";
import { Problem } from "../ui/elements.tsx";
import { type Recipient, type SentRequest, newThreadName, threadPath } from "./threads.ts";

/** `key` is the idempotency key, and changes with every edit. `files` have been uploaded, and only `filesFor` can read them. */
type Draft = {
  readonly text: string;
  readonly files: readonly ArtifactPart[];
  readonly key: string;
  readonly filesFor?: string;
};
const EMPTY: Draft = { text: "", files: [], key: "" };

/** The server allows 30 seconds for an upload. */
const MAX_FILE_MIB = 32;

type Props = {
  /** Without a name, each request starts a new thread, and the recipient may change. */
  thread: Recipient & { readonly name?: string };
  placeholder?: string;
  hasFocus?: boolean;
  onSent: (request: SentRequest) => void;
};

export function RequestComposer({ thread, placeholder = "Write a request", hasFocus = false, onSent }: Props): VNode {
  const draftName = thread.name === undefined ? "new thread" : threadPath({ ...thread, name: thread.name });
  const [{ text, files, key, filesFor = thread.to }, setDraft, currentDraft] = useSaved(`draft ${draftName}`, EMPTY);
  const box = useRef<HTMLTextAreaElement>(null);
  useEffect(() => {
    if (hasFocus) box.current?.focus({ preventScroll: true });
  }, []);
  const edit = (change: Partial<Draft>): void => setDraft({ ...currentDraft(), ...change, key: crypto.randomUUID() });
  const picker = useRef<HTMLInputElement>(null);
  const sending = useAction();
  const uploading = useAction();
  const isBusy = sending.isBusy || uploading.isBusy;
  const assertFilesAreReadable = (): void => {
    if (files.length > 0 && filesFor !== thread.to)
      throw new Error(`only ${filesFor} can read the attached files; remove them, and attach them again`);
  };
  const attach = (input: HTMLInputElement): void => {
    const chosen = [...(input.files ?? [])];
    input.value = "";
    uploading.run(async () => {
      assertFilesAreReadable();
      for (const file of chosen) {
        const part = await upload(file, thread);
        edit({ files: [...currentDraft().files, part], filesFor: thread.to });
      }
    });
  };
  const send = (event: Event): void => {
    event.preventDefault();
    if (text.trim() === "" || isBusy) return;
    sending.run(async () => {
      assertFilesAreReadable();
      const to = thread.kind === "role" ? { role: thread.to } : { agent: thread.to };
      const { name = newThreadName(key) } = thread;
      const id = await call("sendRequest", { to, thread: name, key, text, files: [...files] });
      onSent({ id, thread: { ...thread, name }, at: Date.now(), text, files });
      setDraft(EMPTY);
    });
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && !event.shiftKey && !event.isComposing) send(event);
  };
  return (
    <form class="composer" onSubmit={send}>
      <Problem error={sending.error} />
      <Problem error={uploading.error} />
      {files.length > 0 && (
        <div class="row attachments">
          {files.map(({ name }, index) => (
            <button
              key={index}
              type="button"
              aria-label={`Remove ${name}`}
              disabled={isBusy}
              onClick={() => edit({ files: files.toSpliced(index, 1) })}
            >
              <span class="clip">{name}</span> ×
            </button>
          ))}
        </div>
      )}
      <div class="row">
        <textarea
          ref={box}
          class="grow"
          rows={1}
          aria-label="Message"
          placeholder={placeholder}
          value={text}
          readOnly={sending.isBusy}
          onInput={(event) => edit({ text: event.currentTarget.value })}
          onKeyDown={onKeyDown}
        />
        <input ref={picker} type="file" multiple hidden onChange={(event) => attach(event.currentTarget)} />
        <button type="button" disabled={isBusy} onClick={() => picker.current?.click()}>
          {uploading.isBusy ? "Uploading…" : "Attach"}
        </button>
        <button class="primary" aria-disabled={isBusy}>
          Send
        </button>
      </div>
      {isStorageFull.use() && (
        <small role="alert">This thread could not be saved, because the browser's storage is full.</small>
      )}
      <small class="hint">Enter sends, Shift+Enter adds a line.</small>
    </form>
  );
}

async function upload(file: File, thread: Recipient): Promise<ArtifactPart> {
  if (file.size > MAX_FILE_MIB * 2 ** 20) {
    const message = `${file.name} is larger than the console's limit of ${MAX_FILE_MIB} MiB`;
    throw Object.assign(new Error(message), { next: "send it with `cotal ask --file`" });
  }
  const to = thread.kind === "role" ? { kind: "ask", role: thread.to } : { kind: "dm", to: thread.to };
  return (await (await post("uploadFile", { name: file.name, to }, { file })).json()) as ArtifactPart;
}
