/**
 * The one list of the checks of `cotal doctor` and of the console's health view.
 *
 * Invariant: a report names each check that it leaves out for lack of the operator's credential. Otherwise "no problems
 * found" would be read as being about the whole space.
 */
export const CHECK_NAMES = [
  "broker",
  "broker binary",
  "daemons",
  "containers",
  "delivery",
  "rollout",
  "builds",
  "broker limits",
  "operator credential",
  "sign-in",
  "websocket",
  "lifecycles",
  "secrets",
  "workflows",
  "agents",
  "personas",
  "space",
  "service callers",
  "lost calls",
  "files",
  "requests",
  "notifications",
  "triggers",
  "publications",
  "serving",
] as const;
export type CheckName = (typeof CHECK_NAMES)[number];

export const checksOtherThan = (checked: readonly string[]): CheckName[] =>
  CHECK_NAMES.filter((name) => !checked.includes(name));
