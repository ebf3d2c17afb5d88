/** The top of the first page. It asks the team if the space has one, and offers a coding task where that can work. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Me } from "../data/api.ts";
import { NewThread, OpenThread, useOpenThread } from "../requests/ask-box.tsx";
import { useRoles } from "../requests/roles.ts";
import { threadPath } from "../requests/links.ts";
import "../styles/ask.css";
import { Choices } from "../ui/elements.tsx";
import { application } from "../extension.ts";

const MODES = { ask: "Ask the team", task: "Start a coding task" };

export function StartBox({ me }: { me: Me }): VNode | null {
  const roles = useRoles(me);
  const place = application ? application.useStartPlace(me) : null;
  const thread = useOpenThread();
  const [chosen, choose] = useState<string>();
  if (roles === undefined || place === undefined) return null;
  const canAsk = roles.length > 0 || thread !== undefined;
  const canStartTask = place !== null && place.obstacle === undefined;
  const mode = canAsk && canStartTask ? (chosen ?? "ask") : canAsk ? "ask" : "task";
  return (
    <div class="stack start-box">
      {canAsk && canStartTask && <Choices label="What to do" options={MODES} value={mode} onChange={choose} />}
      {mode === "task" ? (
        // A role that appears while the user types must not replace the form.
        <div onInput={() => choose("task")}>{place && application && <application.StartForm place={place} />}</div>
      ) : thread === undefined ? (
        <NewThread roles={roles} />
      ) : (
        <OpenThread key={threadPath(thread)} me={me} thread={thread} />
      )}
    </div>
  );
}
