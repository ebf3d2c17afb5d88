/** What the coder reported about its work, unfolded, because it may warn of something that the diff does not show. */
import type { VNode } from "preact";
import type { Result } from "../../../../console/web/data/api.ts";
import { useQuery } from "../../../../console/web/data/live.ts";
import { Problem } from "../../../../console/web/ui/elements.tsx";
import { Markdown } from "../../../../console/web/ui/markdown.tsx";
import { reveal } from "../../../../console/web/ui/hidden.ts";

/** These are hidden characters too, but ordinary in a report: a Windows line ending, and the mark of a coloured emoji. */
const HARMLESS = /\r(?=\n)|(?<=\p{Emoji})\ufe0f/gu;

export function Reports({ reports }: { reports: Result<"reports"> }): VNode {
  return (
    <>
      {reports.map(({ title, text }) => (
        <section class="card report" key={title}>
          <h3>{title}</h3>
          <Markdown text={reveal(text.replace(HARMLESS, ""))} />
        </section>
      ))}
    </>
  );
}

/** For a question that is not about a change. `id` is its approval's. */
export function ReportsOfQuestion({ id }: { id: string }): VNode {
  const { data = [], error } = useQuery("reports", { id }, []);
  return (
    <>
      <Reports reports={data} />
      {error && <Problem error={{ message: `cannot show the coder's report: ${error.message}`, next: error.next }} />}
    </>
  );
}
