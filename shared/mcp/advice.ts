/** Errors advise commands of the CLI, which a model that has only these tools cannot run. */

/** Each command, and the tool that does the same. A longer command comes before one that it starts with. */
const TOOL_FOR_COMMAND: readonly (readonly [command: string, tool: string])[] = [
  ["cotal who --json", "cotal_roster"],
  ["cotal who", "cotal_roster"],
  ["cotal whoami", "cotal_orientation"],
  ["cotal ps", "cotal_roster"],
  ["cotal dm", "cotal_dm"],
  ["cotal endpoints", "cotal_endpoints"],
  ["cotal describe", "cotal_describe"],
  ["cotal call", "cotal_invoke"],
  ["cotal submit", "cotal_invoke"],
  ["cotal goal show", 'cotal_invoke, with the command "wait" and the goal'],
  ["cotal persona list", "cotal_personas"],
  ["cotal spawn", "cotal_spawn"],
  ["cotal despawn", "cotal_despawn"],
  ["cotal run schedule list", "cotal_run schedules"],
  ...["list", "show", "cancel", "resume", "fork", "migrate"].map(
    (action) => [`cotal run ${action}`, `cotal_run ${action}`] as const,
  ),
];

/** The tools have no flags, so a command with a flag stays as it is. A person must run that one. */
export function adviseTools(advice: string): string {
  let text = advice;
  for (const [command, tool] of TOOL_FOR_COMMAND)
    text = text.replaceAll(new RegExp(String.raw`\b${command}\b(?! --)`, "g"), tool);
  return text;
}
