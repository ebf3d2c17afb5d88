/** Formats the rights of a team's agents with their sources. */
import { defaultAgentName } from "../../../shared/agents/files/persona.ts";
import type { Application } from "../../../shared/agents/files/team-application.ts";
import type { Team } from "../../../shared/agents/files/team-file.ts";
import type { Right } from "../../../shared/agents/files/team-rights.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";

function describeSource({ source, file, applied }: Right): string {
  if (source !== "persona") return `${file} (${source})`;
  return applied ? file : `${file} (not applied)`;
}

/** One row for each agent, right and source. */
export function rightsTable(rights: Team["rights"]): string[] {
  const rows = [...rights].flatMap(([persona, own]) => {
    const groups = new Map<string, { first: Right; values: string[] }>();
    for (const right of own) {
      const key = `${right.right} ${describeSource(right)}`;
      const group = groups.get(key) ?? { first: right, values: [] };
      groups.set(key, group);
      group.values.push(right.value);
    }
    return [...groups.values()].map(({ first, values }) =>
      [defaultAgentName(persona), first.right, values.join(","), describeSource(first)].map((cell) => oneLine(cell)),
    );
  });
  return rows.length === 0 ? [] : ["", ...tableWithHeader(["name", "right", "value", "from"], rows), ""];
}

/** One row for each of the other actors, with everything that it may do. */
export function applicationTable({ actors, publications }: Application): string[] {
  const cell = (values: readonly string[]): string => oneLine(values.join(",")) || "-";
  const rows = actors.map(({ name, kind, role = "-", capabilities, allowSubscribe, allowPublish }) => {
    const called = publications.filter(({ callers }) => callers.includes(name)).map((publication) => publication.name);
    return [name, kind, role, ...[capabilities, allowSubscribe, allowPublish, called].map(cell)];
  });
  const header = ["actor", "kind", "role", "capabilities", "reads", "posts", "publications"];
  return rows.length === 0 ? [] : [...tableWithHeader(header, rows), ""];
}
