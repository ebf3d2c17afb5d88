/** Generates docs/reference/profiles.md from the permission matrix in shared/profiles. */
import { type BuiltProfile, PROFILES, isBuilt, type ProfileName, profileRows } from "../../shared/profiles/matrix.ts";
import { pairedDeny } from "../../shared/profiles/permissions.ts";
import type { Row } from "../../shared/core/contract/permission-row.ts";
import { SYSTEM_EXPORT, storeExports, streamNamesExport } from "../../shared/core/contract/exports.ts";
import { AuthenticationKind, VIEWS } from "../../shared/endpoints/contract/wire/views.ts";
import { EXAMPLE_HOLDERS } from "./example-holders.ts";
import type { Generated } from "./generated.ts";
import { code, duration, generatedNotice, table } from "./markdown.ts";

export const PROFILES_FILE = "docs/reference/profiles.md";

const INTRO = `# Permission profiles

${generatedNotice()}

A profile lists everything that one kind of credential may do; the broker denies the rest. This page, the credentials and
the permission tests are generated from the same matrix. Each permission applies in one of the space's
[accounts](../development/architecture.md#three-accounts-per-space).

The subjects are those of an example holder in the space \`main\`. The example agent reads \`general\` and \`team.>\`, posts to
\`general\`, holds the role \`reviewer\`, and has the capabilities \`serve\` and \`com.example.echo@all\`. That endpoint has two
commands: \`say\`, and \`stop\`, which acts on a target actor. The capability allows \`stop\` only on the caller itself (mode
\`self\`) or on an actor of the same owner (mode \`owner\`).

In the subjects, \`u_aaa…\` is the example's owner, \`alice\` its actor, \`alicealice…\` its lifecycle UID, and \`nnn…\` a
random nonce. Section signs (§) refer to the
[protocol](../reference/protocol.md#section-numbers).

The broker would let a client that is allowed \`a.*\` subscribe to \`a.>\`. Each subscribe permission that ends in \`*\` is
therefore paired with a rule that denies longer subjects, shown below after "never".

A trusted profile is used only by Cotal's own programs. Other terms are in the [glossary](../reference/glossary.md).
`;

export function generateProfiles(): Generated[] {
  const names = Object.keys(PROFILES) as ProfileName[];
  const built = names.filter(isBuilt);
  const unbuilt = names.filter((name) => !isBuilt(name));
  const text = [
    INTRO,
    overview(built),
    views(),
    ...built.map(section),
    "## Reserved profiles\n",
    "The specification names these, but they cannot be minted. Their feature is absent, or uses a profile above.\n",
    table(
      ["Profile", "Purpose"],
      unbuilt.map((name) => [code(name), PROFILES[name].summary]),
    ),
    "## Exports from store to front\n",
    "These are a client's only access to streams. Each is a private service export with a single response.\n",
    table(
      ["Subject", "Purpose"],
      storeExports("main").map(({ subject, why }) => [code(subject), why]),
    ),
    `The operator can also list the streams' names, with ${code(streamNamesExport("main").localSubject)}.\n`,
    "## Exports from the system account to each store and front\n",
    `${code(SYSTEM_EXPORT.subject)} reports each server's load and the number of servers that it knows.`,
  ].join("\n");
  return [{ file: PROFILES_FILE, text: `${text.trimEnd()}\n` }];
}

function overview(built: readonly BuiltProfile[]): string {
  return table(
    ["Profile", "Accounts", "Trusted", "Lifetime", "Purpose"],
    built.map((name) => {
      const { accounts, trusted, lifeSeconds, summary } = PROFILES[name];
      return [code(name), accounts.join(", "), trusted ? "yes" : "no", duration(lifeSeconds), summary];
    }),
  );
}

const PROOF_LABELS: Readonly<Record<AuthenticationKind, string>> = {
  [AuthenticationKind.Person]: "a person's ID token",
  [AuthenticationKind.Agent]: "an agent's secret",
  [AuthenticationKind.DmReader]: "a token issued for that inbox",
};

function views(): string {
  const rows = Object.entries(VIEWS).map(([name, { listeners, proof, scope }]) => [
    code(name),
    listeners.join(", "),
    proof.map((kind) => PROOF_LABELS[kind]).join(", or "),
    scope === undefined ? "none" : code(scope),
  ]);
  return [
    "## Views\n",
    "A signed-in client can request one of these profiles instead of `agent`. The actor's grant must include the scope, which",
    "is checked at every connection. The connection expires with its bearer token, or for `session-caller` with the session.\n",
    table(["View", "Exchange listeners", "Requires", "Scope"], rows),
  ].join("\n");
}

function section(name: BuiltProfile): string {
  const rows = profileRows(name, EXAMPLE_HOLDERS[name]);
  const { summary, trusted, ...profile } = PROFILES[name];
  const trust = trusted ? "Used only by Cotal's own programs." : "The holder is untrusted.";
  return [
    `## ${name}\n`,
    `${capitalise(summary)}. ${trust}${"replyWithinSeconds" in profile ? answers(profile.replyWithinSeconds) : ""}\n`,
    table(["Account", "Permission", "Subject", "Purpose"], rows.map(cells)),
  ].join("\n");
}

const answers = (seconds: number): string =>
  ` It may answer each message that it receives, once, within ${seconds} seconds.`;

function cells(row: Row): string[] {
  if (row.op === "pub") return [row.account, "publish", code(row.subject), row.why];
  const group = row.queue === undefined ? "" : ` as queue ${code(row.queue)}`;
  const denied = pairedDeny(row.subject).map((subject) => `, never ${code(subject)}`);
  return [row.account, `subscribe${group}`, `${code(row.subject)}${denied.join("")}`, row.why];
}

function capitalise(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}
