/** Lets a runner stop its session's role requests without returning those that it works on. The SDK does not export it. */
import type { Session } from "./types.ts";

const leavers = new WeakMap<Session["me"], () => Promise<void>>();

export function rememberLeaveRole({ me }: Session, leave: () => Promise<void>): void {
  leavers.set(me, leave);
}

/** Resolves once no further role request can arrive. Never rejects. */
export async function leaveRole({ me }: Pick<Session, "me">): Promise<void> {
  await leavers.get(me)?.();
}
