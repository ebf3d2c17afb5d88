/** Sends a request with its files. Sending an unchanged draft again after a failure cannot ask twice. */
import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import { isStorageFull, useSaved } from "../conversations/saved.ts";
import { call, post } from "../data/api.ts";
import { useAction } from "../data/live.ts";
import { Problem } from "../ui/elements.tsx";
import { type SentRequest, type ThreadRef, threadPath } from "./threads.ts";

/** `key` is the idempotency key, and changes with every edit. `files` have been uploaded. */
type Draft = { readonly text: string; readonly files: readonly ArtifactPart[]; readonly key: string };
const EMPTY: Draft = { text: "", files: [], key: "" };

/** The server allows 30 seconds for an upload. */
const MAX_FILE_MIB = 32;

export function RequestComposer({
  thread,
  onSent,
}: {
  thread: ThreadRef;
  onSent: (request: SentRequest) => void;
}): VNode {
  const [{ text, files, key }, setDraft, currentDraft] = useSaved(`draft ${threadPath(thread)}`, EMPTY);
  const edit = (change: Partial<Draft>): void => setDraft({ ...currentDraft(), ...change, key: crypto.randomUUID() });
  const picker = useRef<HTMLInputElement>(null);
  const sending = useAction();
  const uploading = useAction();
  const isBusy = sending.isBusy || uploading.isBusy;
  const attach = (input: HTMLInputElement): void => {
    const chosen = [...(input.files ?? [])];
    input.value = "";
    uploading.run(async () => {
      for (const file of chosen) {
        const part = await upload(file, thread);
        edit({ files: [...currentDraft().files, part] });
      }
    });
  };
  const send = (event: Event): void => {
    event.preventDefault();
    if (text.trim() === "" || isBusy) return;
    sending.run(async () => {
      const to = thread.kind === "role" ? { role: thread.to } : { agent: thread.to };
      const id = await call("sendRequest", { to, thread: thread.name, key, text, files: [...files] });
      onSent({ id, thread, at: Date.now(), text, files });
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
          class="grow"
          rows={1}
          aria-label="Message"
          placeholder="Write a request"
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

async function upload(file: File, thread: ThreadRef): Promise<ArtifactPart> {
  if (file.size > MAX_FILE_MIB * 2 ** 20) {
    const message = `${file.name} is larger than the console's limit of ${MAX_FILE_MIB} MiB`;
    throw Object.assign(new Error(message), { next: "send it with `cotal ask --file`" });
  }
  const to = thread.kind === "role" ? { kind: "ask", role: thread.to } : { kind: "dm", to: thread.to };
  return (await (await post("uploadFile", { name: file.name, to }, { file })).json()) as ArtifactPart;
}
