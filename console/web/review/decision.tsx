/** Approves a change, or denies it with the user's comments. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { MAX_LONG_NOTE_LENGTH, denialWith } from "../../../shared/checkpoints/contract/long-note.ts";
import type { Approval } from "../../../shared/sdk/index.ts";
import { SchemaFields, answerOf } from "../approvals/schema-form.tsx";
import { call } from "../data/api.ts";
import { useAction } from "../data/live.ts";
import { Problem } from "../ui/elements.tsx";
import { valuesOf } from "../ui/forms.tsx";
import { type Draft, noteOf, writtenComments } from "./comments.ts";

type Props = {
  item: Approval;
  draft: Draft;
  /** Sentences that the user must confirm before approving. */
  warnings: readonly string[];
  onNote: (note: string) => void;
  onAnswered: () => void;
};
type Verb = "approve" | "deny";

const NO_NOTE = "You have written no comment, so the coder gets no advice. A task then ends, and nothing lands.";

export function Decision({ item: { endpoint, token, schema }, draft, warnings, onNote, onAnswered }: Props): VNode {
  const action = useAction();
  const [confirming, setConfirming] = useState<Verb>();
  const [note, count] = [noteOf(draft), writtenComments(draft).length];
  const cautions = {
    approve: [...warnings, ...(count > 0 ? ["Approving discards your comments on lines."] : [])],
    deny: note === "" ? [NO_NOTE] : [],
  };
  const asked = confirming !== undefined && cautions[confirming].length > 0 ? confirming : undefined;
  const excess = note.length - MAX_LONG_NOTE_LENGTH;
  const tooLong = {
    message: `your comments are ${excess.toLocaleString()} characters too long`,
    next: `with the quoted lines, they may have ${MAX_LONG_NOTE_LENGTH.toLocaleString()}`,
  };
  // The buttons do not submit, so that Enter in a field cannot approve by accident.
  const answer = ({ target, detail: clicks }: MouseEvent, verb: Verb): void => {
    const { form } = target as HTMLButtonElement;
    // The second click of a double click is no confirmation.
    if (form === null || clicks > 1 || (verb === "deny" ? excess > 0 : !form.reportValidity())) return;
    if (cautions[verb].length > 0 && asked !== verb) return setConfirming(verb);
    action.run(async () => {
      const response =
        verb === "deny"
          ? denialWith(note)
          : { note: draft.note.trim() || undefined, value: answerOf(schema, valuesOf(form)) };
      await call("answer", { endpoint, token, ...response });
      onAnswered();
    });
  };
  const button = (verb: Verb, label: string): VNode => (
    <button
      type="button"
      class={verb === "deny" ? "danger" : "primary"}
      aria-disabled={action.isBusy}
      onClick={(event) => answer(event, verb)}
    >
      {label}
    </button>
  );
  return (
    <form class="decision stack" aria-label="Decision" onSubmit={(event) => event.preventDefault()}>
      <SchemaFields schema={schema} />
      <Problem error={excess > 0 ? tooLong : action.error} />
      {asked && (
        <p class="notice warn" role="alert">
          {cautions[asked].join("\n")}
        </p>
      )}
      <div class="row end">
        <textarea
          class="grow"
          rows={1}
          aria-label="Note"
          placeholder="Note for the coder (optional)"
          value={draft.note}
          onInput={(event) => onNote(event.currentTarget.value)}
        />
        {asked ? (
          <>
            <button type="button" onClick={() => setConfirming(undefined)}>
              Go back
            </button>
            {button(asked, asked === "deny" ? "Deny anyway" : "Approve anyway")}
          </>
        ) : (
          <>
            {button("deny", note === "" ? "Deny" : `Request changes${count > 0 ? ` (${count})` : ""}`)}
            {button("approve", "Approve")}
          </>
        )}
      </div>
    </form>
  );
}
