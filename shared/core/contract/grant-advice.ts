/** Says which command gives an actor a permission that it lacks. */
import { type Principal, dotForm } from "./principals.ts";

/** Capabilities that do nothing in a static space. */
const NEEDS_SIGN_IN: ReadonlySet<string> = new Set(["supervise"]);

export function grantAdvice(who: Principal, option: "capability" | "subscribe" | "publish", value: string): string {
  const flag = `--${option} ${/^[\w.,:@-]+$/.test(value) ? value : `'${value}'`}`;
  // A run has no grant of its own, and never gets more than its starter had at the start.
  if (/^run_[0-9a-f]{32}$/.test(who.actor))
    return `ask the operator to run cotal actor grant STARTER --add ${flag} for the run's starter, then start a new run`;
  const needsSignIn = option === "capability" && NEEDS_SIGN_IN.has(value);
  const inStatic = needsSignIn ? " (it needs a space with sign-in)" : " (or cotal mint, in a static space)";
  return `ask the operator to run this${inStatic}: cotal actor grant ${dotForm(who)} --add ${flag}`;
}
