/** Sends a request with its files. Sending an unchanged draft again after a failure cannot ask twice. */
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import { isStorageFull } from "../conversations/saved.ts";
import { type Failure, call, post } from "../data/api.ts";
import { useAction } from "../data/live.ts";
import { Problem } from "../ui/elements.tsx";
import { isBlank, useRequestDraft } from "./draft.ts";
import { lastSentId } from "./sent.ts";
import { type Recipient, type ThreadRef, newThreadName } from "./threads.ts";

/** The server allows 30 seconds for an upload. */
const MAX_FILE_MIB = 32;

type Props = {
  /** A mere recipient may change, and each request to it starts a new thread. */
  thread: Recipient | ThreadRef;
  /** The thread in which the conversation goes on, if that has another name since a retry. */
  followUpIn?: string | undefined;
  placeholder?: string;
  hasFocus?: boolean;
  onSent: (thread: ThreadRef) => void;
};

type Refusal = { readonly message: string; readonly next: string | undefined };

export function RequestComposer(props: Props): VNode {
  const { thread, followUpIn, placeholder = "Write a request", hasFocus = false, onSent } = props;
  const existing = "name" in thread ? thread : undefined;
  const { draft, edit, clear } = useRequestDraft(existing);
  const { text, files, key, filesFor = thread.to } = draft;
  const box = useRef<HTMLTextAreaElement>(null);
  useEffect(() => {
    if (hasFocus) box.current?.focus({ preventScroll: true });
  }, []);
  const picker = useRef<HTMLInputElement>(null);
  const [refusals, setRefusals] = useState<readonly Refusal[]>([]);
  const sending = useAction();
  const uploading = useAction();
  const isBusy = sending.isBusy || uploading.isBusy;
  const assertFilesAreReadable = (): void => {
    if (files.length > 0 && filesFor !== thread.to)
      throw new Error(`only ${filesFor} can read the attached files; remove them, and attach them again`);
  };
  const attachOne = async (file: File): Promise<void> => {
    try {
      const part = await upload(file, thread);
      edit((latest) => ({ files: [...latest.files, part], filesFor: thread.to, to: latest.to ?? thread.to }));
    } catch (thrown) {
      const { message, next } = thrown as Failure;
      setRefusals((earlier) => [...earlier, { message: `could not attach ${file.name}: ${message}`, next }]);
    }
  };
  const attach = (input: HTMLInputElement): void => {
    const chosen = [...(input.files ?? [])];
    input.value = "";
    setRefusals([]);
    uploading.run(async () => {
      assertFilesAreReadable();
      for (const file of chosen) await attachOne(file);
    });
  };
  const send = (event: Event): void => {
    event.preventDefault();
    if (isBlank(draft) || isBusy) return;
    sending.run(async () => {
      assertFilesAreReadable();
      const to = thread.kind === "role" ? { role: thread.to } : { agent: thread.to };
      const name = followUpIn ?? existing?.name ?? newThreadName(key);
      lastSentId.set(await call("sendRequest", { to, thread: name, key, text, files: [...files] }));
      clear();
      setRefusals([]);
      onSent({ ...thread, name });
    });
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && !event.shiftKey && !event.isComposing) send(event);
  };
  return (
    <form class="composer" onSubmit={send}>
      <Problem error={sending.error} />
      <Problem error={uploading.error} />
      {refusals.map((refusal, index) => (
        <Problem key={index} error={refusal} />
      ))}
      {files.length > 0 && (
        <div class="row attachments">
          {files.map(({ name }, index) => (
            <button
              key={index}
              type="button"
              aria-label={`Remove ${name}`}
              disabled={isBusy}
              onClick={() => edit(() => ({ files: files.toSpliced(index, 1) }))}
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
          onInput={({ currentTarget }) => edit(() => ({ text: currentTarget.value, to: thread.to }))}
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
        <small role="alert">This draft could not be saved, because the browser's storage is full.</small>
      )}
      <small class="hint">Enter sends, Shift+Enter adds a line.</small>
    </form>
  );
}

async function upload(file: File, thread: Recipient): Promise<ArtifactPart> {
  if (file.size > MAX_FILE_MIB * 2 ** 20) {
    const message = `it is larger than the console's limit of ${MAX_FILE_MIB} MiB`;
    throw Object.assign(new Error(message), { next: "send it with `cotal ask --file`" });
  }
  const to = thread.kind === "role" ? { kind: "ask", role: thread.to } : { kind: "dm", to: thread.to };
  return (await (await post("uploadFile", { name: file.name, to }, { file })).json()) as ArtifactPart;
}
