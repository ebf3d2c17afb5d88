/** Lets a runner control how its session takes role requests. The SDK does not export this. */
import type { StartsAtOnce } from "../../requests/client/first-begins.ts";
import type { Session } from "./types.ts";

type RoleControls = {
  readonly leaveRole: () => Promise<void>;
  readonly holdRoleRequests: (count: number) => void;
  readonly setStartsAtOnce: (startsAtOnce: StartsAtOnce) => void;
};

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

/** Lets the session begin a role's request in place of taking it, if the reader would start on it at once. */
export function setStartsAtOnce({ me }: Pick<Session, "me">, startsAtOnce: StartsAtOnce): void {
  controls.get(me)?.setStartsAtOnce(startsAtOnce);
}
