/** Lists what a version lets the agent of a persona file do. */
import { realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import type { LoadedVersion } from "./version.ts";

const PERSONAS = {
  plain: "",
  subscriber: "subscribe: [general]",
  listed: "allowSubscribe: [team.>]\nallowPublish: [team.news]\ncapabilities: spawn\nacceptFrom: cli\nenv: API_KEY",
  denying: "permissions: deny",
  sandboxed: "sandbox: {hosts: [example.com]}",
  "allow-rules": "permissionRules: [{decision: allow, command: npm test}, {decision: allow, path: src/**}]",
  "deny-rules":
    "permissions: allow\npermissionRules: [{decision: deny, command: git push}, {decision: deny, path: .env}]",
};
const LISTS = ["allowSubscribe", "allowPublish", "capabilities", "acceptFrom", "env"];
const COMMANDS = [
  "npm test",
  "npm test -- a.js",
  "npm test && git push",
  "npm test $(id)",
  "npm publish",
  "git push",
  "git -C . push",
];
const PATHS = ["src/a.js", "src/../.env", ".env", "../a.js"];

const cwd = realpathSync(tmpdir());
const TOOL_CALLS = [
  ...COMMANDS.map((command) => ({ kind: "execute", command, directory: cwd, paths: [] })),
  ...["read", "edit"].flatMap((kind) => PATHS.map((path) => ({ kind, paths: [path] }))),
];

function rightsOf(version: LoadedVersion, fields: string): string[] {
  const { persona } = version.parsePersona(`---\nagent: scripted\n${fields}\n---\nHelp.\n`, "helper.md");
  const toolRights = TOOL_CALLS.flatMap((call) => {
    const decision = version.applyRules?.(persona.permissionRules ?? [], call, cwd) ?? persona.permissions;
    const action = `${call.kind} ${call.command ?? call.paths[0]}`;
    if (decision === "deny") return [];
    return decision === "allow" ? [`ask to ${action}`, action] : [`ask to ${action}`];
  });
  return [
    ...LISTS.flatMap((field) => (persona[field] ?? []).map((entry) => `${field} ${entry}`)),
    ...(persona.sandbox ? [] : ["leave the sandbox"]),
    ...(persona.sandbox?.hosts === undefined ? ["reach any host"] : []),
    ...toolRights,
  ];
}

export function rightsOfPersonas(version: LoadedVersion, release: LoadedVersion): Record<string, string[]> {
  if (release.parsePersona === undefined) return {};
  const known = Object.entries(PERSONAS).filter(
    ([name]) => release.applyRules !== undefined || !name.endsWith("rules"),
  );
  return Object.fromEntries(known.map(([name, fields]) => [name, rightsOf(version, fields)]));
}
