/** Lets a runner control how its session takes role requests. The SDK does not export this. */
import type { Session } from "./types.ts";

type RoleControls = { readonly leaveRole: () => Promise<void>; readonly holdRoleRequests: (count: number) => void };

const controls = new WeakMap<Session["me"], RoleControls>();

export function rememberRoleControls({ me }: Session, given: RoleControls): void {
  controls.set(me, given);
}

/** Resolves once no further role request can arrive. Those that it works on are not returned. Never rejects. */
export async function leaveRole({ me }: Pick<Session, "me">): Promise<void> {
  await controls.get(me)?.leaveRole();
}

/** Changes how many role requests may be unacknowledged at once. */
export function holdRoleRequests({ me }: Pick<Session, "me">, count: number): void {
  controls.get(me)?.holdRoleRequests(count);
}
