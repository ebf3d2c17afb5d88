/** Erases a thread, or everything of a caller or a person, as `cotal task erase` does. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Me, call } from "../data/api.ts";
import { shortId } from "../ui/format.ts";
import { DialogButton, Field, type Values } from "../ui/forms.tsx";
import type { Caller } from "./customer.ts";
import type { Erasure } from "./erase.tsx";

/** `caller` and `thread` are what the list is narrowed to. */
type Props = { caller: Caller | undefined; thread: string | undefined; me: Me };

export function EraseCustomerButton({ onErased, ...listed }: Props & { onErased: (erasure: Erasure) => void }): VNode {
  const erase = async (values: Values): Promise<void> => {
    const [kind, name = "", thread] = [values("kind"), values("name"), values("thread")];
    const who = kind === "person" ? { person: name } : { caller: name };
    if (values("scope") === "thread" && thread === undefined) throw new Error("name the thread");
    onErased(await call("eraseRequest", thread === undefined ? who : { ...who, thread }));
  };
  return (
    <DialogButton title="Erase a customer" confirm="Erase permanently" tone="danger" onSubmit={erase}>
      <CustomerFields {...listed} />
    </DialogButton>
  );
}

function CustomerFields(props: Props): VNode {
  // The list goes on changing behind the dialog, which must not change whom it erases.
  const [{ caller, thread, me }] = useState(props);
  const [kind, setKind] = useState(caller === undefined ? "caller" : "listed");
  // An actor can be an application with many customers, so erasing all of it takes a deliberate choice.
  const [scope, setScope] = useState(thread === undefined && caller?.personName !== undefined ? "all" : "thread");
  return (
    <>
      <Field label="Who">
        <select name="kind" value={kind} onChange={(event) => setKind(event.currentTarget.value)}>
          {caller && (
            <option value="listed">
              {caller.personName === undefined ? shortId(caller.address, me) : JSON.stringify(caller.personName)}
            </option>
          )}
          <option value="caller">An actor, such as an application</option>
          <option value="person">A person whom a publication has admitted</option>
        </select>
      </Field>
      {kind === "listed" ? (
        <input key="listed" type="hidden" name="name" value={caller?.address} />
      ) : (
        <Field label="Name">
          <input name="name" required />
        </Field>
      )}
      <Field label="What">
        <select name="scope" value={scope} onChange={(event) => setScope(event.currentTarget.value)}>
          <option value="thread">One of their threads</option>
          <option value="all">Everything that they have sent and received</option>
        </select>
      </Field>
      {scope === "thread" && (
        <Field label="Thread" hint="or the id of an A2A context">
          <input name="thread" defaultValue={thread} required />
        </Field>
      )}
      <p>
        This cancels the open work, and deletes {scope === "thread" ? "the thread's" : "all their"} requests, messages,
        files, runs and transcripts, whether or not they are listed here. <strong>It cannot be undone.</strong>
      </p>
    </>
  );
}
