/** The calls that model agents have made for a request and its descendants. Their texts are never rendered as Markdown. */
import type { VNode } from "preact";
import { type NameOf, callsByRequest, describeCall, describeOmitted } from "../../../cli/requests/operator/describe.ts";
import type { RequestTree } from "../../../cli/requests/operator/tree-shape.ts";
import type { CallEntry } from "../../../shared/requests/contract/admin.ts";
import { Facts } from "../ui/elements.tsx";
import { capitalise } from "../ui/format.ts";

export function Calls({ tree, nameOf }: { tree: RequestTree; nameOf: NameOf }): VNode {
  const omitted = tree.details?.calls && describeOmitted(tree.details.calls.omitted);
  return (
    <>
      {callsByRequest(tree, nameOf).map(({ id, title, calls }) => (
        <section key={id} class="card request-calls">
          <h2>
            Calls of <bdi>{title}</bdi> <small class="mono">{id}</small>
          </h2>
          <ol>
            {calls.map((call, index) => (
              <Call key={index} call={call} />
            ))}
          </ol>
        </section>
      ))}
      {omitted && <div class="notice warn">{omitted}</div>}
    </>
  );
}

function Call({ call }: { call: CallEntry }): VNode {
  const { name, facts, texts } = describeCall(call);
  return (
    <li>
      <strong>
        {capitalise(call.kind)} <bdi>{name}</bdi>
      </strong>{" "}
      <small>{facts}</small>
      <Facts facts={Object.fromEntries(texts.map(([label, text]) => [capitalise(label), text]))} />
    </li>
  );
}
