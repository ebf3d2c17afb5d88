/** Erases a request after a confirmation, and shows what that did not reach. */
import type { VNode } from "preact";
import type { RequestEntry } from "../../../shared/requests/contract/admin.ts";
import { type Result, call } from "../data/api.ts";
import { capitalise } from "../ui/format.ts";
import { DialogButton } from "../ui/forms.tsx";
import { requesterPath, threadLink } from "./customer.ts";

export type Erasure = Result<"eraseRequest">;

const CONCLUSIONS = {
  erased: { tone: "good", text: "Erased. No other copy is known." },
  "copies-remain": { tone: "warn", text: "Cotal has removed what it can reach. Copies may remain." },
  unfinished: { tone: "bad", text: "The erasure is not finished. Erase again after these steps." },
};

/** It stays after an erasure, because the request is marked before all of its copies are gone. */
export function EraseButton({
  request,
  onErased,
}: {
  request: RequestEntry;
  onErased: (erasure: Erasure) => void;
}): VNode {
  const erase = async (): Promise<void> => onErased(await call("eraseRequest", { id: request.id }));
  const thread = threadLink(request);
  const title = request.erasedAt === undefined ? "Erase" : "Erase again";
  return (
    <DialogButton title={title} confirm="Erase permanently" tone="danger" onSubmit={erase}>
      <p>
        This cancels the request, and deletes its text, result, files and transcripts. The same goes for its children,
        its retries and its A2A task. <strong>It cannot be undone.</strong>
      </p>
      <p class="muted">
        To erase more at once, list{" "}
        {thread && (
          <>
            <a href={thread.path}>its thread</a> or{" "}
          </>
        )}
        <a href={requesterPath(request)}>its requester's requests</a>, and choose Erase a customer.
      </p>
    </DialogButton>
  );
}

export function ErasureReport({ erasure: { state, removed, remaining, neverReached } }: { erasure: Erasure }): VNode {
  const { tone, text } = CONCLUSIONS[state];
  return (
    <div class={`notice ${tone}`} role="status">
      <strong>{text}</strong>
      {remaining.length > 0 && (
        <ul>
          {remaining.map(({ message, next }, index) => (
            <li key={index}>
              {message}. {capitalise(next)}.
            </li>
          ))}
        </ul>
      )}
      <div>Removed {removed.join(", ") || "nothing more"}.</div>
      <div>Never reached: {neverReached.join(", ")}.</div>
    </div>
  );
}
