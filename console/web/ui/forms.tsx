/** Form fields, and a button that opens a form in a modal dialog. */
import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { inexactNumberOffset, isExactNumber } from "../../../shared/core/contract/large-numbers.ts";
import { useAction } from "../data/live.ts";
import { type Parent, Problem } from "./elements.tsx";

/** Returns a field's text, or `undefined` if it is empty. */
export type Values = (name: string) => string | undefined;

export function valuesOf(form: HTMLFormElement): Values {
  const data = new FormData(form);
  return (name) => (data.get(name) as string | null) || undefined;
}

export function parseJsonField(label: string, text: string | undefined): unknown {
  if (text === undefined) return undefined;
  const value = parseJson(text);
  if (value === undefined) throw new Error(`${label} is not valid JSON`);
  if (inexactNumberOffset(text) !== undefined)
    throw new Error(`${label} has a number that is too large to send exactly; put it in quotes`);
  return value;
}

/** A number field accepts forms that JSON does not, such as ".5" and "007". */
export function parseNumberField(label: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (!isExactNumber(text)) throw new Error(`${label} is too large to send exactly`);
  return Number(text);
}

export function Field({ label, hint, children }: Parent & { label: string; hint?: string | undefined }): VNode {
  return (
    <label class="field">
      <span>
        {label} <small>{hint}</small>
      </span>
      {children}
    </label>
  );
}

type DialogProps = Parent & {
  title: string;
  /** The label of the submit button. */
  confirm: string;
  /** The CSS class of the button that opens the dialog. `danger` also applies to the submit button. */
  tone?: string;
  onSubmit: (values: Values) => Promise<unknown>;
};

export function DialogButton({ icon, ...props }: DialogProps & { icon?: ComponentChildren }): VNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" class={props.tone} aria-label={props.title} onClick={() => setOpen(true)}>
        {icon ?? props.title}
      </button>
      {isOpen && <Dialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

function Dialog({ title, confirm, tone, onSubmit, onClose, children }: DialogProps & { onClose: () => void }): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const action = useAction();
  const close = (): void => dialog.current?.close();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const values = valuesOf(event.target as HTMLFormElement);
    action.run(() => onSubmit(values).then(close));
  };
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <h2>{title}</h2>
        {children}
        <Problem error={action.error} />
        <div class="row end">
          <button type="button" onClick={close}>
            Close
          </button>
          <button class={tone === "danger" ? tone : "primary"} aria-disabled={action.isBusy}>
            {action.isBusy ? "Working…" : confirm}
          </button>
        </div>
      </form>
    </dialog>
  );
}
